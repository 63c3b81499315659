/* exit_code.h: the exit codes of the program, which rel/beamgate.1 lists. */
#ifndef BEAMGATE_EXIT_CODE_H
#define BEAMGATE_EXIT_CODE_H

enum exit_code {
    EXIT_STOPPED = 0, /* asked to stop, all was closed in order; --check: the file is good */
    EXIT_FAILED = 1,  /* could not start, or cannot go on: a port or the node name is taken, ... */
    EXIT_USAGE = 2,   /* the command line */
    EXIT_FORCED = 4,  /* stopped before all was closed: a second signal, or drain.timeout_ms was over */
    EXIT_BADCONF = 78 /* EX_CONFIG of sysexits.h */
};

#endif
