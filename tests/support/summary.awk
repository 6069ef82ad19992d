# Lists the skipped and failed records of results.awk and prints the totals.
# Exits with status 1 if a test failed.

function list(status,    i, line) {
    for (i = 1; i <= line_count[status]; i++) {
        line = lines[status, i]
        print line (cases[line] > 1 ? " (" cases[line] " cases)" : "")
    }
}

BEGIN { FS = "\t" }

{
    line = $1 ": " $3 ": " $4
    if (!(line in cases))
        lines[$1, ++line_count[$1]] = line
    cases[line] += $2
    total[$1] += $2
}

END {
    list("skipped")
    list("failed")
    printf "%d passed, %d failed, %d skipped\n", total["passed"], total["failed"], total["skipped"]
    exit (total["failed"] > 0)
}
