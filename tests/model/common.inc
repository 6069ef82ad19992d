/*
 * Definitions shared by the models. Each model is one process that repeatedly picks an enabled step
 * and runs it atomically, so spin explores every order of the steps.
 */
#define NODES 3
#define QUORUM 2

/* The number of nodes i for which the macro test(i) is true. */
#define COUNT(test) ((test(0)) + (test(1)) + (test(2)))

/* Run step(i) for every node, or for any one node on which it is enabled. */
#define EACH_NODE(step) step(0); step(1); step(2)
#define ANY_NODE(step) if :: step(0) :: step(1) :: step(2) fi

/* The same for a step(c, i) between client c and node i. */
#define EACH_NODE_OF(c, step) step(c, 0); step(c, 1); step(c, 2)
#define ANY_NODE_OF(c, step) if :: step(c, 0) :: step(c, 1) :: step(c, 2) fi

#define MAX(a, b) ((a) > (b) -> (a) : (b))
