/*
 * under_test.h: what the program does only for Beamgate.Test, which starts it with BEAMGATE_UNDER_TEST=1.
 * That module and the program come in one package, so none of this is an interface for others.
 */
#ifndef BEAMGATE_UNDER_TEST_H
#define BEAMGATE_UNDER_TEST_H

#include <stdbool.h>

struct gateway;
struct remote_calls;

/* Returns whether Beamgate.Test has started this process. */
bool is_under_test(void);

/* Lets Beamgate.Test.Callers run every call, and tells it the request's id. */
void under_test_wrap_calls(struct remote_calls *calls, struct gateway *gateway);

/* Prints a configuration file as JSON, since Elixir cannot read YAML. Returns the exit code. */
int under_test_print_file(const char *path);

#endif
