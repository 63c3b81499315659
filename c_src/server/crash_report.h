/* crash_report.h: logs what a maintainer needs to find the cause of a crash (O-7500). */
#ifndef BEAMGATE_CRASH_REPORT_H
#define BEAMGATE_CRASH_REPORT_H

/* Makes each fatal signal log the version, the build id and the stack before it ends the process. A signal that already
 * has a handler, such as a sanitizer's, keeps it. This is called once, before there are threads. */
void crash_report_install(void);

#endif
