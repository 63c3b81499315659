/* conditions.c: the table of lasting states, which is bounded for each kind. */
#include "base/conditions.h"

enum { SUBJECTS = 8 };

static struct condition_state states[CONDITION_COLLECTOR + 1][SUBJECTS];

static bool is_about(const struct condition_state *s, struct slice subject)
{
    char cut[sizeof(s->subject)];
    return s->at_us && strcmp(s->subject, slice_cstr(subject, cut, sizeof(cut))) == 0;
}

void condition_clear(enum condition kind, struct slice subject)
{
    for (struct condition_state *s = states[kind]; s < states[kind] + SUBJECTS; s++)
        if (is_about(s, subject))
            s->at_us = 0;
}

void condition_set(enum condition kind, struct slice subject, struct slice reason)
{
    struct condition_state *oldest = states[kind];
    condition_clear(kind, subject);
    for (struct condition_state *s = states[kind]; s < states[kind] + SUBJECTS; s++)
        oldest = s->at_us < oldest->at_us ? s : oldest;
    oldest->at_us = clock_now_us();
    slice_cstr(subject, oldest->subject, sizeof(oldest->subject));
    slice_cstr(reason, oldest->reason, sizeof(oldest->reason));
}

const struct condition_state *condition_next(enum condition kind, size_t *pos)
{
    while (*pos < SUBJECTS)
        if (states[kind][(*pos)++].at_us)
            return &states[kind][*pos - 1];
    return NULL;
}
