/* console_assets.c: the files of the console page as C strings in the program. */
#include "system/embed.h"

EMBED("console_html", "c_src/ops/console/console.html");
EMBED("console_client", "c_src/ops/console/console_client.js");
EMBED("console_live", "c_src/ops/console/console_live.js");
EMBED("console_chart", "c_src/ops/console/console_chart.js");
EMBED("console_live_css", "c_src/ops/console/console_live.css");
