/*
 * ctl_index.c: helps to find a command of `beamgate ctl`: the groups of --help, and suggestions for an unknown word.
 */
#include "ctl_table.h"

const char *const ctl_group_titles[CTL_GROUPS] = {
    [CTL_GROUP_STATUS] = "Status",   [CTL_GROUP_FUNCTIONS] = "Functions",
    [CTL_GROUP_CLIENTS] = "Clients", [CTL_GROUP_APPLICATIONS] = "Phoenix applications",
    [CTL_GROUP_CLUSTER] = "Cluster", [CTL_GROUP_LIMITS] = "Rate limits",
    [CTL_GROUP_CONTROL] = "Control",
};

/* Other tools have these names for what a command does. */
static const struct {
    const char *word, *command;
} synonyms[] = {
    {"functions", "flows"},     {"status", "health"}, {"metrics", "stats"},
    {"connections", "clients"}, {"users", "clients"}, {"apps", "applications"},
    {"kick", "disconnect"},     {"stop", "drain"},    {"log", "log-level"},
};

struct nearest {
    const char *command;
    unsigned distance;
};

static void consider(struct nearest *n, const char *word, const char *name, const char *command)
{
    unsigned distance = word_distance(word, name);
    if (distance < n->distance)
        *n = (struct nearest){command, distance};
}

const char *ctl_suggest(const char *word)
{
    /* A typing error changes at most three letters, and at most half of the word. */
    size_t half = strlen(word) / 2;
    struct nearest n = {NULL, (half < 3 ? (unsigned)half : 3) + 1};
    for (size_t i = 0; i < ctl_commands_count; i++)
        consider(&n, word, ctl_commands[i].name, ctl_commands[i].name);
    for (size_t i = 0; i < ARRAY_SIZE(synonyms); i++)
        consider(&n, word, synonyms[i].word, synonyms[i].command);
    return n.command;
}
