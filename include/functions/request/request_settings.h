/* request_settings.h: struct requests_settings, the options of `requests`. */
#ifndef BEAMGATE_REQUEST_SETTINGS_H
#define BEAMGATE_REQUEST_SETTINGS_H

#include "base/option_members.h"

#define ROWS MEMBERS
#define ROW MEMBER
#define END_ROWS END_MEMBERS
#include "functions/request/request_options.def"
#undef ROWS
#undef ROW
#undef END_ROWS

#endif
