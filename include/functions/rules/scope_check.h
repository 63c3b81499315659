/* scope_check.h: how a FunConfig says that its stream builds its scope again (F-5412). */
#ifndef BEAMGATE_SCOPE_CHECK_H
#define BEAMGATE_SCOPE_CHECK_H

/* A key of the FunConfig, whose value is then `true`. */
#define SCOPE_CHECK_MARK "beamgate_checks_scope"

#endif
