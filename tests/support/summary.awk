# Lists the skipped, rerun and failed records of results.awk and prints the totals. The tests of a
# higher tier share one line.
# Exits with status 1 if a test failed.

function list(status,    i, line) {
    for (i = 1; i <= line_count[status]; i++) {
        line = lines[status, i]
        print line (cases[line] > 1 ? " (" cases[line] " cases)" : "")
    }
}

function list_tier(tier) {
    if (tier in in_tier)
        printf "skipped: %d in the %s tier, which tools/test.sh --%s runs\n", in_tier[tier], tier, tier
}

BEGIN { FS = "\t" }

# Several steps can run the same program, but its functions count once.
$1 == "functions" {
    function_count += ($3 in counted) ? 0 : $2
    counted[$3] = 1
    next
}

{ total[$1] += $2 }

$1 == "skipped" && sub(/.*runs with tools\/test.sh --/, "", $4) {
    in_tier[$4] += $2
    next
}

{
    line = $1 ": " $3 ": " $4
    if (!(line in cases))
        lines[$1, ++line_count[$1]] = line
    cases[line] += $2
}

END {
    list_tier("ci")
    list_tier("full")
    list("skipped")
    list("rerun")
    list("failed")
    printf "%d test functions and scripts in %d cases\n", function_count,
           total["passed"] + total["failed"] + total["skipped"]
    printf "%d passed, %d failed, %d skipped\n", total["passed"], total["failed"], total["skipped"]
    exit (total["failed"] > 0)
}
