/* function_name.h: names of functions in messages, as Elixir writes them. */
#ifndef BEAMGATE_FUNCTION_NAME_H
#define BEAMGATE_FUNCTION_NAME_H

#include "base/buf.h"

/* Appends `MyApp.Shop.buy` or `:shop.buy`. Both names are the texts of atoms. */
void function_name_put(struct buf *out, struct slice module, struct slice function);

#endif
