# Builds and installs beamgate. tests/tests.mk and rel/release.mk have the other targets; `make help-all` lists all.
#
# Variables: CC=gcc|clang  V=1 (show commands)  SANITIZE=address,undefined (own build directory)  WERROR=1
#            OPTIMIZE=1 (also for the demo and the tests)  DEBUG_INFO=-g1 (compiles faster than -g)
#            SYSTEM=posix (the portable forms that macOS uses, on Linux; own build directory)
#            ERL_INTERFACE=FOLDER (with include/ei.h; default: that of the erl on the PATH)
#            ESCRIPT=PROGRAM (its OTP compiles the code for nodes; default: the escript on the PATH)

VERSION := 3.1.0
# All cores are used unless the command line has -j. A make that another one has started shares that one's jobs.
ifeq ($(MAKELEVEL)$(filter clean,$(MAKECMDGOALS)),0)
MAKEFLAGS += -j$(shell nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)
endif
MAKEFLAGS += --no-builtin-rules
ifeq ($(origin CC),default)
CC := gcc
endif

# The system chooses among the files of c_src/system/. A variable of that name in the environment is somebody else's.
SYSTEM := $(if $(filter Darwin,$(shell uname -s)),macos,linux)
SYSTEM_SRC_linux := $(wildcard c_src/system/linux*.c)
SYSTEM_SRC_posix := $(wildcard c_src/system/posix*.c) c_src/system/linux_peer.c c_src/system/stand_in.c
SYSTEM_SRC_macos := $(wildcard c_src/system/posix*.c) c_src/system/macos.c
ifeq ($(filter linux macos posix,$(SYSTEM)),)
$(error SYSTEM is linux, macos or posix, not $(SYSTEM))
endif
SYSTEM_SUFFIX := $(if $(filter posix,$(SYSTEM)),-posix)

# Most of a build's time is the optimiser's. So the demo and the everyday tests use an unoptimised program, unless the
# optimised one exists, or another goal or a variable asks for more.
EVERYDAY_GOALS := demo test check unit e2e ex-unit cli layers tidy citations demo-build test-build unit-build bench-build erl_src
OTHER_GOALS := $(filter-out $(EVERYDAY_GOALS),$(or $(MAKECMDGOALS),all))
CHOICES := $(OPTIMIZE)$(TIMED)$(SANITIZE)$(CFLAGS)$(BUILD)$(filter-out gcc,$(CC))
UNOPTIMIZED := $(if $(wildcard build/gcc/beamgate)$(OTHER_GOALS)$(CHOICES),,1)
DEBUG_INFO ?= -g
ifdef UNOPTIMIZED
BUILD := build/gcc-O0$(SYSTEM_SUFFIX)
CFLAGS := -O0 $(DEBUG_INFO) -U_FORTIFY_SOURCE
unexport BUILD CFLAGS
endif
BUILD ?= build/$(CC)$(if $(SANITIZE),-san)$(SYSTEM_SUFFIX)
PREFIX ?= /usr/local
ESCRIPT ?= escript
PKGS := libwebsockets libuv jansson libssl libcrypto yaml-0.1 libcurl zlib libnghttp2
PKG_CFLAGS := $(shell pkg-config --cflags $(PKGS) 2>/dev/null)
PKG_LIBS := $(shell pkg-config --libs $(PKGS) 2>/dev/null)
# The folder with include/ei.h and lib/libei.a, of the Erlang on the PATH.
ifndef ERL_INTERFACE
ERL_ROOT := $(shell ERL_FLAGS= ERL_AFLAGS= ERL_ZFLAGS= erl -noinput -boot no_dot_erlang -eval 'io:put_chars(code:root_dir()), halt().' 2>/dev/null)
ERL_HEADERS := $(wildcard $(ERL_ROOT)/usr/include/ei.h $(ERL_ROOT)/lib/erl_interface-*/include/ei.h)
ERL_INTERFACE := $(if $(ERL_ROOT),$(patsubst %/include/ei.h,%,$(firstword $(ERL_HEADERS))))
endif

Q := $(if $(V),,@)
# The sanitizers' checks take gcc half as long again with -O1, and three times as long with -O2.
CFLAGS ?= $(if $(SANITIZE),-Og,-O2) $(DEBUG_INFO)
WARN := -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wpointer-arith -Wwrite-strings \
        -Wformat=2 -Wno-format-zero-length -Wvla -Wimplicit-fallthrough -Wconversion -Wno-sign-conversion $(if $(WERROR),-Werror)
MACOS_CFLAGS := -include c_src/system/macos.h
ifeq ($(SYSTEM),macos)
SYSTEM_CFLAGS := $(MACOS_CFLAGS)
else
SYSTEM_CFLAGS := -fstack-clash-protection -fPIE
SYSTEM_LDFLAGS := -pie -Wl,-z,relro,-z,now,--build-id
# GNU ld 2.40 turns a push into a call in a libei.a from a newer assembler, such as conda-forge's.
EI_LDFLAGS := -Wl,--no-relax
endif
HARDEN := $(if $(SANITIZE),,-D_FORTIFY_SOURCE=2) -fstack-protector-strong
SAN := $(if $(SANITIZE),-fsanitize=$(SANITIZE) -fno-sanitize-recover=undefined)
BASE_CFLAGS = -std=gnu11 -D_REENTRANT -DBEAMGATE_VERSION='"$(VERSION)"' -Iinclude -isystem $(ERL_INTERFACE)/include $(PKG_CFLAGS)
ALL_CFLAGS = $(BASE_CFLAGS) -pthread -fno-omit-frame-pointer $(WARN) $(HARDEN) $(SYSTEM_CFLAGS) $(SAN) $(CFLAGS)
EI_LIBS = $(EI_LDFLAGS) -L$(ERL_INTERFACE)/lib -lei
LIBS = $(EI_LIBS) $(PKG_LIBS) -lm -lpthread
LDFLAGS_ALL = $(SYSTEM_LDFLAGS) $(SAN) $(LDFLAGS)

CODEC := $(addprefix codec/,text json http term channel tls)
EDGE := $(addprefix edge/,http auth topics channels polling) edge
REQUEST := $(addprefix functions/request/,record report quotas load nodes checks answer) functions/request
# The folders of c_src/, lowest first. A file includes only headers of its own folder and of lower ones.
LAYERS := system base $(CODEC) auth acme loop cluster/dist cluster/otp cluster/discovery net functions/rules \
          functions/offers functions/routes $(REQUEST) functions/services $(EDGE) api fleet messaging/pubsub \
          messaging/presence messaging/relay hosted pages config ops/facts ops/observer ops/diagnostics ops/rpc ops/ctl \
          ops/admin ops/console ops/import ops/run server server/workers server/fleet server/credentials server/health
PORTABLE_SRC := c_src/net/libcurl_on_demand.c
PORTABLE_OBJ := $(PORTABLE_SRC:c_src/%.c=$(BUILD)/%.o)
SRC := $(filter-out $(PORTABLE_SRC) c_src/system/%,$(sort $(foreach l,$(LAYERS),$(wildcard c_src/$(l)/*.c)))) \
       $(SYSTEM_SRC_$(SYSTEM))
GENERATED_OBJ := $(BUILD)/node_code.o $(BUILD)/typed_client.o

.PHONY: all build-deps requirements released install uninstall clean help help-all
all: $(BUILD)/beamgate ## build the gateway

$(BUILD)/beamgate: $(SRC:c_src/%.c=$(BUILD)/%.o) $(GENERATED_OBJ)
	@echo "  LINK  $@"
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^ $(LIBS)

build-deps: ## install from Debian what building needs, by sudo
	$(Q)sh rel/setup.sh build

CHECK_REQUIREMENTS = sh rel/requirements.sh "$(CC)" "$(ERL_INTERFACE)" "$(ESCRIPT)"
requirements:
	$(Q)$(CHECK_REQUIREMENTS)

# This file describes the compiler, the flags and the libraries. It changes when they do, and all is then built again.
# `sudo make install` has another environment, and installs what was built.
$(BUILD)/toolchain: $(if $(filter install,$(MAKECMDGOALS)),,FORCE)
	$(Q)$(CHECK_REQUIREMENTS) && mkdir -p $(@D)
	$(Q){ $(CC) --version && $(CC) -dumpmachine && pkg-config --modversion $(PKGS) && cksum <$(ERL_INTERFACE)/lib/libei.a \
		&& getconf GNU_LIBC_VERSION 2>&1; echo '$(subst ','\'',$(CC) $(PKG_CFLAGS) $(SAN) $(CFLAGS) $(LDFLAGS))'; } >$@.$$$$; \
		if cmp -s $@.$$$$ $@; then rm $@.$$$$; else mv $@.$$$$ $@; fi
.PHONY: FORCE

# Sources are compiled in the order of SRC, so a source's place in it shows the progress.
$(foreach source,$(SRC),$(eval NUMBERED += $(source))$(eval PLACE_$(source) := $(words $(NUMBERED))))

$(BUILD)/%.o: c_src/%.c $(BUILD)/toolchain
	@mkdir -p $(@D)
	@echo "  CC    $(if $(PLACE_$<),[$(PLACE_$<)/$(words $(SRC))] )$<"
	$(Q)$(CC) $(ALL_CFLAGS) -MMD -MP -c -o $@ $<

# The code for nodes. The folder is a prerequisite so that a removed file is noticed.
$(BUILD)/node_code.c: erl_src/embed_node_code.erl erl_src/node $(wildcard erl_src/node/*.[eh]rl) $(BUILD)/toolchain
	@echo "  ERLC  erl_src/node"
	$(Q)ERL_FLAGS= ERL_AFLAGS= ERL_ZFLAGS= $(ESCRIPT) $< $@ $(sort $(filter erl_src/node/%.erl,$^))

# Users get the TypeScript client as one file.
$(BUILD)/typed_client.c: rel/client $(wildcard rel/client/*) $(BUILD)/toolchain
	@echo "  JOIN  rel/client"
	$(Q)awk -f rel/client/join.awk rel/client/index.ts >$(@:.c=.ts)
	$(Q)printf '#include "system/embed.h"\nEMBED("typed_client_source", "%s");\n' $(@:.c=.ts) >$@

$(GENERATED_OBJ): %.o: %.c
	$(Q)$(CC) $(ALL_CFLAGS) -MMD -MP -c -o $@ $<

$(patsubst c_src/%.c,$(BUILD)/%.o,$(shell grep -l BEAMGATE_VERSION $(SRC))): Makefile
$(BUILD)/ops/console/console_assets.o: $(wildcard $(addprefix c_src/ops/console/console*.,html js css))

# The last release, from the history of this clone, for the tests of upgrades.
released: build/released/b15ceb6b/beamgate
build/released/%/beamgate:
	$(Q)mkdir -p $(@D) && git archive $* | tar -x -C $(@D)
	$(Q)$(MAKE) -s -C $(@D) BUILD=out CFLAGS="-O0 -U_FORTIFY_SOURCE" SANITIZE= WERROR= >/dev/null && cp $(@D)/out/beamgate $@

# DESTDIR is for packages. The configuration is installed as an example: the one in use is the operator's.
BINDIR ?= $(PREFIX)/bin
MANDIR ?= $(PREFIX)/share/man/man1
UNITDIR ?= $(PREFIX)/lib/systemd/system
DOCDIR := $(DESTDIR)$(PREFIX)/share/doc/beamgate
EXAMPLES := beamgate.yml kubernetes.yml kubernetes-app.yml fly.toml fly-separate.toml compose.yml alerts.yml grafana.json
install: $(BUILD)/beamgate ## install the program and its manual (PREFIX=/usr/local DESTDIR=)
	$(if $(filter macos,$(SYSTEM)),$(error make install is for Linux. On macOS, copy $< to a folder of your PATH))
	install -D -m 755 $(BUILD)/beamgate $(DESTDIR)$(BINDIR)/beamgate
	install -D -m 644 rel/beamgate.1 $(DESTDIR)$(MANDIR)/beamgate.1
	install -D -m 644 rel/beamgate-ctl.1 $(DESTDIR)$(MANDIR)/beamgate-ctl.1
	install -D -m 644 rel/beamgate.bash $(DESTDIR)$(PREFIX)/share/bash-completion/completions/beamgate
	install -d $(DESTDIR)$(UNITDIR)
	sed 's|/usr/bin/beamgate|$(BINDIR)/beamgate|' rel/beamgate.service >$(DESTDIR)$(UNITDIR)/beamgate.service
	install -m 644 rel/beamgate.socket $(DESTDIR)$(UNITDIR)/beamgate.socket
	install -D -m 644 -t $(DOCDIR) README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md $(addprefix rel/,$(EXAMPLES))
	for d in $$(find docs -type d); do find $$d -maxdepth 1 -type f -exec install -D -m 644 -t $(DOCDIR)/$$d {} +; done
	sed -i 's|](\.\./rel/|](../|g' $(DOCDIR)/docs/*.md
	sed -i 's|\[\([^]]*\)](tests/[^)]*)|\1|g' $(DOCDIR)/CONTRIBUTING.md

uninstall: ## remove what install has put there
	rm -f $(DESTDIR)$(BINDIR)/beamgate $(DESTDIR)$(MANDIR)/beamgate.1 $(DESTDIR)$(MANDIR)/beamgate-ctl.1 \
		$(DESTDIR)$(PREFIX)/share/bash-completion/completions/beamgate $(DESTDIR)$(UNITDIR)/beamgate.service \
		$(DESTDIR)$(UNITDIR)/beamgate.socket \
		$(addprefix $(DOCDIR)/,README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md $(EXAMPLES))
	rm -rf $(DOCDIR)/docs

include rel/release.mk
# The Hex package has no tests, and a build by Mix does not see them.
include $(wildcard tests/tests.mk)

clean: ## remove what was built
	rm -rf build

# A target's description follows ## in its rule. `make help` fits a screen of 80 columns and 24 lines.
define HELP_GROUPS
Building and installing: build-deps all install demo clean
While you work: unit e2e format lint-new
Before a commit: test check
Longer runs: test-more phoenix bench
Everything else: help-all
endef
HELP_FILES = $(filter-out %.d,$(MAKEFILE_LIST))
HELP_RULE = /^[a-z0-9_-]+:.*\#\# /

help: export HELP := $(HELP_GROUPS)
help: ## list the usual targets
	@awk -F':.*## ' '$(HELP_RULE) { text[$$1] = $$2 } \
		END { n = split(ENVIRON["HELP"], group, "\n"); \
			for (g = 1; g <= n; g++) { split(group[g], part, ": "); print part[1]; m = split(part[2], name, " "); \
				for (i = 1; i <= m; i++) printf "  %-12s %s\n", name[i], text[name[i]] } }' $(HELP_FILES)

help-all: ## list all targets
	@awk -F':.*## ' '$(HELP_RULE) { printf "%-16s %s\n", $$1, $$2 }' $(HELP_FILES)

-include $(shell find $(BUILD) -name '*.d' 2>/dev/null)
