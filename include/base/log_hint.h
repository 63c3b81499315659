/* log_hint.h: the advice that lines of the log in several modules give in their field `hint`. */
#ifndef BEAMGATE_LOG_HINT_H
#define BEAMGATE_LOG_HINT_H

/* For an allocation that has failed. Some of the lost work, such as a timer, returns only with a restart. */
#define LOG_HINT_NO_MEMORY "give the gateway more memory, and restart it"

#endif
