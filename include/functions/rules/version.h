/*
 * version.h: precedence of version texts (Semantic Versioning 2.0.0, §11).
 */
#ifndef BEAMGATE_VERSION_H
#define BEAMGATE_VERSION_H

#include "base/base.h"

/* <0, 0 or >0 as a goes below, level with or above b (E-032 want). Build metadata does not count; a pre-release is
 * below its release; text that is no version is below any that is. Two such texts are in byte order, with runs of
 * digits compared as numbers. */
int version_compare(struct slice a, struct slice b);

/* Whether both are semantic versions, and the offered one goes below the stored one. */
bool version_is_downgrade(struct slice stored, struct slice offered);

/* Whether the offered one is known to be higher: both are semantic versions, or they differ only in their numbers. */
bool version_is_upgrade(struct slice stored, struct slice offered);

#endif
