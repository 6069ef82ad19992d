# Writes the table of built-in scenarios as C source.
# Usage: cmake -DDIRECTORY=tools/chaos/scenarios -DOUTPUT=FILE -P EmbedScenarios.cmake
file(GLOB files RELATIVE ${DIRECTORY} ${DIRECTORY}/*/*.json)
list(LENGTH files count)
set(entries "")
foreach(file ${files})
    get_filename_component(category ${file} DIRECTORY)
    get_filename_component(name ${file} NAME_WE)
    file(READ ${DIRECTORY}/${file} bytes HEX)
    string(REGEX REPLACE "(..)" "0x\\1," bytes ${bytes})
    string(APPEND entries "    {\"${category}\", \"${name}\", (const char[]){${bytes}0}},\n")
endforeach()
file(WRITE ${OUTPUT} "#include \"chaos/scenario/catalog.h\"
const struct builtin_scenario builtin_scenarios[] = {\n${entries}};
const size_t builtin_scenario_count = ${count};\n")
