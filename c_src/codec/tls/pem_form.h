/* pem_form.h: tells an operator what a file is that OpenSSL could not read as PEM, and how to convert it. */
#ifndef BEAMGATE_PEM_FORM_H
#define BEAMGATE_PEM_FORM_H

#include "base/base.h"

enum pem_wanted { PEM_CERTIFICATE, PEM_KEY };

/* Returns the form with its remedy, as a constant, or NULL if the text looks like what is wanted. */
const char *pem_form_problem(struct slice text, enum pem_wanted wanted);
/* The same for a chain of which OpenSSL has read so many certificates. Returns NULL if it has passed over none. */
const char *pem_form_unread(struct slice text, size_t certificates_read);

#endif
