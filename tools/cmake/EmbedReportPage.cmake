# cmake -DSOURCE_DIR=DIR -DD3=FILE -DOUTPUT=FILE -P EmbedReportPage.cmake
#
# Inlines the style sheet and the scripts into the HTML template of redlock-chaos, and writes a C
# file that defines the result as the string report_page. Without d3, the string is empty.
cmake_minimum_required(VERSION 3.18)

if(D3)
    file(READ "${D3}" d3)
    file(READ "${SOURCE_DIR}/report.css" css)
    file(READ "${SOURCE_DIR}/report.js" js)
    foreach(type html css js)
        file(READ "${SOURCE_DIR}/comparison.${type}" comparison_${type})
    endforeach()
    file(READ "${SOURCE_DIR}/grade.css" grade_css)
    file(READ "${SOURCE_DIR}/grade.js" grade_js)
    file(READ "${SOURCE_DIR}/template.html" template)
    string(CONFIGURE "${template}" page @ONLY)
    file(WRITE "${OUTPUT}.html" "${page}")
    file(READ "${OUTPUT}.html" bytes HEX)
    string(REGEX REPLACE "(..)" "0x\\1," bytes "${bytes}")
endif()
file(WRITE "${OUTPUT}" "const unsigned char report_page[] = {${bytes}0};\n")
