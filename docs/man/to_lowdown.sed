# Converts a manual from the Markdown that web viewers display to the dialect of lowdown.
1,2d
/^```/,/^```/b
s/^##/#/

# The item "- TERM\" and its indented text become an entry of a definition list.
/^- .*\\$/ {
    N
    s/^- (.*)\\(\n) /\1\2:/
}

# Keep only the text of links, keep line breaks, and never read an underscore as emphasis.
s/\[([^][]+)\]\([^()]+\)/\1/g
s/\\$/  /
s/\\?_/\\_/g
