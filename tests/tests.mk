# The rules for tests, linters, benchmarks and the demo. The Makefile includes them; tests/README.md explains them.

# Sources that need no event loop. `make layers` checks that, and `make torture` fails each of their allocations.
PURE := $(wildcard $(foreach l,base $(CODEC) auth functions/rules functions/offers functions/routes $(REQUEST) fleet,c_src/$(l)/*.c)) \
        c_src/cluster/discovery/node_exports.c c_src/cluster/discovery/node_pattern.c c_src/edge/channels/handover_rule.c \
        c_src/hosted/join_ref.c c_src/hosted/move_pace.c c_src/hosted/move_rule.c \
        $(addprefix c_src/messaging/presence/presence_,hear.c replica.c store.c tell.c text.c) \
        $(addprefix c_src/messaging/relay/relay,.c _records.c _store.c)
LIB_OBJ := $(patsubst c_src/%.c,$(BUILD)/%.o,$(filter-out c_src/server/main.c,$(SRC))) $(GENERATED_OBJ)
# The gate also compiles the sources that this program lacks, such as those for other systems.
OTHER_OBJ := $(PORTABLE_OBJ) $(patsubst c_src/%.c,$(BUILD)/%.o,$(filter-out $(SRC),$(wildcard c_src/system/*.c)))
UNIT := $(patsubst tests/unit/%.c,%,$(sort $(shell find tests/unit -name 'test_*.c' 2>/dev/null)))
TEST_CFLAGS := -I. -Itests/support

# ---- The gate, and what it needs

.PHONY: test check test-more test-build deps erl_src cli

RUN_ALL = GCC_BUILD=$(if $(UNOPTIMIZED),$(BUILD),build/gcc) node tests/runner/run_all.js

test: ## the unit tests and the quick end-to-end tests (ONLY="unit e2e")
	$(Q)sh rel/setup.sh test
	$(Q)$(RUN_ALL)

check: ## the rest of the gate: linters, other tests, sanitizers
	$(Q)sh rel/setup.sh test
	$(Q)$(RUN_ALL) check

test-more: ## the check of a release: slow tests, fuzzers, other machines
	$(Q)sh rel/setup.sh test
	$(Q)$(RUN_ALL) more

test-build: all erl_src $(BUILD)/short_memory.so $(OTHER_OBJ)

deps: ## install from Debian and npm what all tests need
	$(Q)sh rel/setup.sh more

erl_src: build/erl/.made ## compile the Elixir nodes of the demo and the tests
build/erl/.made: $(wildcard erl_src/*.ex tests/support/elixir/*.ex) build/service/.made
	$(Q)rm -rf $(@D) && mkdir -p $(@D) && cp build/service/Elixir.Beamgate.Service.Runtime.*.beam $(@D)
	$(Q)SHARE_BEAMGATE_RUNTIME=1 elixirc -pa build/service -o $(@D) $(filter %.ex,$^) && touch $@

# Beamgate.Service has a folder of its own, since a node needs only its runtime.
build/service/.made: $(wildcard $(addprefix erl_src/lib/beamgate/,service.ex service/*.ex service/runtime/*.ex \
		files.ex files/*.ex logger.ex))
	$(Q)rm -rf $(@D) && mkdir -p $(@D) && elixirc -o $(@D) $^ && touch $@

cli: $(BUILD)/beamgate ## the command line, exit codes, start and stop
	$(Q)sh tests/cli/cli.sh $(BUILD)/beamgate

# ---- Tests in C

.PHONY: unit-build unit valgrind fuzz fuzz-build fuzz-run fuzz-seeds seeds-build seeds-run sim sim-run plays plays-run torture \
        torture-run

# Kept, so that a change of the program only links the tests anew.
.SECONDARY: $(UNIT:%=$(BUILD)/unit/%.o)

$(BUILD)/libbeamgate.a: $(LIB_OBJ)
	$(Q)rm -f $@ && ar rcs $@ $^

# The tests' own code is not optimised, which halves the time to compile it.
$(BUILD)/unit/%.o: tests/unit/%.c $(BUILD)/toolchain
	@mkdir -p $(@D)
	@echo "  CC    $<"
	$(Q)$(CC) $(ALL_CFLAGS) -O0 -U_FORTIFY_SOURCE -Wno-missing-prototypes $(TEST_CFLAGS) -MMD -MP -c -o $@ $<

# Each unit test is a program of its own, and LLVM's linker needs a fifth of the time for them.
UNIT_LD := $(if $(shell command -v ld.lld 2>/dev/null),-fuse-ld=lld)

$(BUILD)/unit/%: $(BUILD)/unit/%.o $(BUILD)/libbeamgate.a
	$(Q)$(CC) $(LDFLAGS_ALL) $(UNIT_LD) -o $@ $< $(BUILD)/libbeamgate.a $(LIBS) -lcmocka

# These tests count calls, change their results, or lead the clock.
$(BUILD)/unit/acme/test_acme: LDFLAGS_ALL += -Wl,--wrap=acme_sign
$(BUILD)/unit/acme/test_acme_client: LDFLAGS_ALL += -Wl,--wrap=http_client_send,--wrap=certificates_serve_acme
$(BUILD)/unit/codec/tls/test_tls: LDFLAGS_ALL += -Wl,--wrap=send,--wrap=time
$(BUILD)/unit/config/test_key_fetch: LDFLAGS_ALL += -Wl,--wrap=http_client_new,--wrap=http_client_set_url,--wrap=http_client_send,--wrap=http_client_free
$(BUILD)/unit/edge/test_edge_http: LDFLAGS_ALL += -Wl,--wrap=http_head_parse
$(BUILD)/unit/hosted/test_hosted: LDFLAGS_ALL += -Wl,--wrap=app_has_successor
$(BUILD)/unit/messaging/relay/test_relay_clients: LDFLAGS_ALL += $(foreach f,listen send send_to all_met creation,-Wl,--wrap=gateways_$(f))
$(BUILD)/unit/ops/rpc/test_rpc_api: LDFLAGS_ALL += -Wl,--wrap=rpc_later_answer
$(BUILD)/unit/net/test_http_server: LDFLAGS_ALL += -Wl,--wrap=recv,--wrap=send,--wrap=watches_change
$(BUILD)/unit/cluster/dist/test_cluster $(BUILD)/unit/cluster/dist/test_dist_link: LDFLAGS_ALL += -Wl,--wrap=clock_now_us
$(BUILD)/unit/net/test_cpu_share: LDFLAGS_ALL += -Wl,--wrap=clock_now_us
$(BUILD)/unit/edge/test_edge_cpu_share: LDFLAGS_ALL += -Wl,--wrap=clock_now_us,--wrap=http_head_parse
$(BUILD)/unit/server/test_worker_shares: LDFLAGS_ALL += -Wl,--wrap=edge_connections
$(BUILD)/unit/server/test_parent: LDFLAGS_ALL += -Wl,--wrap=fork,--wrap=kill,--wrap=waitpid,--wrap=server_notify
$(BUILD)/unit/server/test_holdings: LDFLAGS_ALL += -Wl,--wrap=clock_now_us
$(BUILD)/unit/server/test_drain: LDFLAGS_ALL += -Wl,--wrap=gateway_calls_to_stay_for
FAULTY_DISK := -Wl,--wrap=open,--wrap=write,--wrap=fsync,--wrap=close,--wrap=rename
$(addprefix $(BUILD)/unit/,acme/test_acme_client acme/test_acme_store functions/services/test_snapshot_file): LDFLAGS_ALL += $(FAULTY_DISK)
# These have their random numbers from SEED.
$(addprefix $(BUILD)/unit/functions/request/test_request_,overload balance bounds admission): LDFLAGS_ALL += -Wl,--wrap=random_u64

units_named = $(foreach t,$(1),$(filter %/$(t) $(t)/%,$(UNIT)))
UNIT_CHOSEN := $(filter-out $(call units_named,$(EXCEPT)),$(if $(T),$(call units_named,$(T)),$(UNIT)))

unit-build: $(addprefix $(BUILD)/unit/,$(UNIT_CHOSEN))

unit: unit-build ## unit tests (T=test_json or T=codec; EXCEPT likewise)
	$(if $(UNIT_CHOSEN),,$(error tests/unit has no test or folder $(T)))
	$(Q)TEST_WRAP="$(TEST_WRAP)" sh tests/unit/run.sh $(BUILD)/unit $(UNIT_CHOSEN)

valgrind: ## the unit tests under valgrind (T as for unit)
	+$(Q)UNDER_VALGRIND=1 $(MAKE) --no-print-directory unit TEST_WRAP="valgrind -q --error-exitcode=99 --leak-check=full"

# Fuzzers link the library built with the same sanitizers; seeds are copied, so the tree stays as it is.
FUZZ := $(patsubst tests/fuzz/%.c,%,$(sort $(wildcard tests/fuzz/fuzz_*.c)))
FUZZ_SECONDS ?= 10

$(BUILD)/fuzz/%: tests/fuzz/%.c $(BUILD)/libbeamgate.a
	@mkdir -p $(@D)
	@echo "  FUZZ  $<"
	$(Q)$(CC) $(ALL_CFLAGS) -fsanitize=fuzzer -DWITH_LIBFUZZER $(TEST_CFLAGS) -MMD -MP -o $@ $< \
		$(LDFLAGS_ALL) $(BUILD)/libbeamgate.a $(LIBS) -lcmocka

FUZZ_MAKE := $(MAKE) --no-print-directory CC=clang BUILD=build/fuzz SANITIZE=fuzzer-no-link,address,undefined

fuzz: ## run each fuzzer for FUZZ_SECONDS=10 (T=fuzz_json for one)
	+$(Q)$(FUZZ_MAKE) fuzz-run

# Also the program: this is what `make test-more` builds with clang.
fuzz-build:
	+$(Q)$(FUZZ_MAKE) all $(FUZZ:%=build/fuzz/fuzz/%)

fuzz-run: $(addprefix $(BUILD)/fuzz/,$(or $(T),$(FUZZ)))
	$(Q)for t in $(or $(T),$(FUZZ)); do echo "== $$t"; mkdir -p $(BUILD)/corpus/$$t; \
		$(BUILD)/fuzz/$$t -max_total_time=$(FUZZ_SECONDS) -rss_limit_mb=1024 -timeout=10 -print_final_stats=1 \
			-artifact_prefix=$(BUILD)/$$t- $(BUILD)/corpus/$$t tests/data/fuzz/$${t#fuzz_} >$(BUILD)/$$t.log 2>&1 \
			|| { tail -n 40 $(BUILD)/$$t.log; exit 1; }; grep number_of_executed $(BUILD)/$$t.log; done

$(BUILD)/seeds/%: tests/fuzz/%.c tests/fuzz/replay.c $(BUILD)/libbeamgate.a
	@mkdir -p $(@D)
	@echo "  FUZZ  $<"
	$(Q)$(CC) $(ALL_CFLAGS) -O0 -U_FORTIFY_SOURCE $(TEST_CFLAGS) -MMD -MP -o $@ tests/fuzz/replay.c $< \
		$(LDFLAGS_ALL) $(UNIT_LD) $(BUILD)/libbeamgate.a $(LIBS) -lcmocka

fuzz-seeds: ## give each fuzzer its seeds once, under ASan and UBSan (T as for fuzz)
	$(Q)$(MAKE) --no-print-directory SANITIZE=address,undefined seeds-run

seeds-build: $(addprefix $(BUILD)/seeds/,$(or $(T),$(FUZZ)))
seeds-run: seeds-build
	$(Q)for t in $(or $(T),$(FUZZ)); do echo "== $$t"; $(BUILD)/seeds/$$t tests/data/fuzz/$${t#fuzz_}/* || exit 1; done

# The simulator links the library with calls of random_u64(), random_bytes() and clock_now_us() led to its own, which follow the seed.
SIM_OBJ := $(patsubst tests/sim/%.c,$(BUILD)/sim/%.o,$(wildcard tests/sim/*.c))
SEEDS ?= 5000

$(BUILD)/sim/%.o: tests/sim/%.c $(BUILD)/toolchain
	@mkdir -p $(@D)
	@echo "  CC    $<"
	$(Q)$(CC) $(ALL_CFLAGS) -D_GNU_SOURCE $(TEST_CFLAGS) -MMD -MP -c -o $@ $<

$(BUILD)/sim/sim: $(SIM_OBJ) $(BUILD)/libbeamgate.a
	@echo "  LINK  $@"
	$(Q)$(CC) $(LDFLAGS_ALL) -Wl,--wrap=random_u64,--wrap=random_bytes,--wrap=clock_now_us,--wrap=clock_wall_us,--wrap=clock_wall_ms -o $@ $^ $(LIBS) -lcmocka

sim: ## simulate requests, groups and hosted applications, SEEDS=5000 runs under ASan and UBSan (SEED=7: one, with its events)
	$(Q)$(MAKE) --no-print-directory SANITIZE=address,undefined sim-run

plays: ## check the rules of offers over short sequences of deploy events, under ASan and UBSan (see tests/sim/sim_plays.c)
	$(Q)$(MAKE) --no-print-directory SANITIZE=address,undefined plays-run

plays-run: $(BUILD)/sim/sim
	$(Q)EVENTS=$(or $(EVENTS),3) SAMPLE=$(or $(SAMPLE),4000) $< plays

sim-run: $(BUILD)/sim/sim
	$(Q)$< $(if $(SEED),-s $(SEED),$(SEEDS) $(FIRST_SEED))

# The lower layers with their allocations led to the test's own: it fails them one by one.
TORTURE_OBJ := $(patsubst c_src/%.c,$(BUILD)/%.o,$(PURE) $(SYSTEM_SRC_$(SYSTEM))) $(BUILD)/node_code.o

$(BUILD)/torture/layers.a: $(TORTURE_OBJ)
	@mkdir -p $(@D)
	$(Q)rm -f $@ && ar rcs $@ $^ && objcopy $(foreach f,malloc calloc realloc free,--redefine-sym $(f)=torture_$(f)) $@

$(BUILD)/torture/torture: tests/torture/torture.c $(BUILD)/torture/layers.a
	@echo "  TEST  $<"
	$(Q)$(CC) $(ALL_CFLAGS) -Wno-missing-prototypes $(TEST_CFLAGS) -MMD -MP -o $@ $< $(LDFLAGS_ALL) $(BUILD)/torture/layers.a $(LIBS) -lcmocka

torture: ## fail each allocation of the lower layers in turn, under ASan and UBSan
	$(Q)$(MAKE) --no-print-directory SANITIZE=address,undefined torture-run

torture-run: $(BUILD)/torture/torture
	$(Q)$<

$(BUILD)/short_memory.so: tests/torture/short_memory.c
	@mkdir -p $(@D)
	$(Q)$(CC) -std=gnu11 -O1 $(WARN) -Wno-missing-prototypes -shared -fPIC -o $@ $<

# ---- End-to-end tests

.PHONY: e2e phoenix fuzz-e2e soak deploys page-ports workers interop observer observer-clicks

e2e: all erl_src $(if $(SANITIZE),,$(BUILD)/short_memory.so) ## end-to-end tests (T=calls or T=functions; CASE=text)
	$(Q)BEAMGATE=$(BUILD)/beamgate node tests/e2e/run.js $(T)

.PHONY: ex-unit
ex-unit: all ## the package's ExUnit tests; `mix test` runs this, and takes the usual arguments
	$(Q)BEAMGATE=$(BUILD)/beamgate node tests/runner/ex_unit.js

# Phoenix 1.8 needs Elixir 1.15, and PhoenixGenApi 1.18.
# DEPS_DIR: a folder with each package in a folder of its name, in place of hex.
# ELIXIR_BIN: the folder of another Elixir and OTP for the real libraries; the gateway is built with the usual one.
PHOENIX ?= 1.8
PEER_PATH = $(if $(ELIXIR_BIN),export PATH="$(ELIXIR_BIN):$$PATH";)
GET_DEPS = $(if $(DEPS_DIR),mix deps.compile,mix local.hex --force --if-missing && mix local.rebar --force --if-missing && mix deps.get)
phoenix: export GET_DEPS := $(GET_DEPS)
phoenix: all erl_src ## test with the real Phoenix and other libraries (T=app)
	$(Q)$(PEER_PATH) BEAMGATE=$(BUILD)/beamgate sh tests/runner/phoenix.sh $(T)

.PHONY: docs
docs: export MIX_ENV := docs
docs: ## `mix docs` into doc/, which may have no warning or dead link (needs Elixir 1.15, and hex or DEPS_DIR)
	$(Q)$(PEER_PATH) $(GET_DEPS) && mix docs --warnings-as-errors
	$(Q)node tests/checks/doc_links.js doc

# One case of these runs may take longer than the five minutes that a test otherwise has.
fuzz-e2e soak deploys page-ports workers interop observer observer-clicks: export E2E_TIMEOUT := 14400

fuzz-e2e: ## hostile clients by seed against a sanitized gateway (SEED=1 ROUNDS=100)
	$(Q)$(MAKE) --no-print-directory SANITIZE=address,undefined all erl_src
	$(Q)BEAMGATE=build/$(CC)-san/beamgate E2E_SLOW=3 SEED=$(or $(SEED),1) ROUNDS=$(or $(ROUNDS),100) node tests/e2e/run.js fuzz

soak: ## everything at once against sanitized gateways, SOAK_SECONDS=600 (SEED=1 repeats the choices)
	$(Q)$(MAKE) --no-print-directory SANITIZE=address,undefined all erl_src
	$(Q)BEAMGATE=build/$(CC)-san/beamgate E2E_SLOW=3 SOAK_SECONDS=$(or $(SOAK_SECONDS),600) node tests/e2e/run.js soak

deploys: all erl_src ## deploy each example by its platform's timing, then replace 200 nodes (needs network namespaces)
	$(Q)BEAMGATE=$(BUILD)/beamgate node tests/e2e/run.js rollouts
	$(Q)DEPLOYS=3 REPLACED=200 BEAMGATE=$(BUILD)/beamgate node tests/e2e/run.js discovery

page-ports: all erl_src ## pages and short streams at full speed between two network namespaces, for PORTS_SECONDS=120
	$(Q)PORTS_SECONDS=$(or $(PORTS_SECONDS),120) BEAMGATE=$(BUILD)/beamgate node tests/e2e/run.js pages_ports

workers: all erl_src ## 20 upgrades and 12 lost workers under 1,000 clients, then other end-to-end tests with three workers
	$(Q)WORKERS_FULL=1 BEAMGATE=$(BUILD)/beamgate node tests/e2e/run.js workers workers_upgrade
	$(Q)E2E_WORKERS=3 BEAMGATE=$(BUILD)/beamgate node tests/e2e/run.js calls limits rate_limiter push pubsub long_poll
	$(Q)E2E_WORKERS=2 SOAK_SECONDS=$(or $(SOAK_SECONDS),60) BEAMGATE=$(BUILD)/beamgate node tests/e2e/run.js soak

interop: all erl_src ## the gateway among nodes of OTP 26 to 29, whose links break ROUNDS=100 times (OTP=28 for one)
	$(Q)ROUNDS=$(or $(ROUNDS),100) OTP="$(OTP)" BEAMGATE=$(BUILD)/beamgate node tests/e2e/run.js interop

observer: all erl_src ## the real Observer on a gateway, OTP 25 and 27; pictures in build/observer (root)
	$(Q)sh tests/interop/debian13.sh observer
	$(Q)OBSERVER_PICTURES=build/observer BEAMGATE=$(BUILD)/beamgate node tests/e2e/run.js observer_gui

observer-clicks: all erl_src ## clicks through the real Observer for MINUTES=10, on OTP 25 and 27 (root)
	$(Q)sh tests/interop/debian13.sh observer
	$(Q)MINUTES=$(or $(MINUTES),10) BEAMGATE=$(BUILD)/beamgate node tests/e2e/run.js observer_clicks

.PHONY: coverage
coverage: ## list the lines of C that the gate's tests never run (only some: UNITS as T for unit, and T as for e2e)
	+$(Q)sh tests/runner/coverage.sh "$(UNITS)" "$(T)"

# ---- Other systems and machines

.PHONY: systemd arm64 musl posix macos debian13

systemd: deb erl_src ## the Debian package in a booted systemd, from installation to purge (root)
	$(Q)sh tests/systemd/run.sh $(DEB)

arm64: erl_src ## cross-build the portable program for arm64; run the unit tests and one end-to-end file under qemu-user (T as for unit)
	+$(Q)sh tests/machines/arm64.sh $(T)

musl: ## check that the sources compile against musl's headers
	$(Q)sh tests/machines/musl.sh $(BASE_CFLAGS) $(WARN) -- $(SRC)

posix: ## the unit tests, the end-to-end files that need no workers, and the soak, with SYSTEM=posix
	$(Q)$(MAKE) --no-print-directory SYSTEM=posix unit
	$(Q)$(MAKE) --no-print-directory SYSTEM=posix e2e T=@posix

macos: $(BUILD)/node_code.c ## check that the sources compile for Apple silicon, with zig from conda-forge
	$(Q)sh tests/machines/macos.sh $(BASE_CFLAGS) $(WARN) $(HARDEN) $(MACOS_CFLAGS) -- \
		$(filter-out c_src/system/%,$(SRC)) $(SYSTEM_SRC_macos) $<

debian13: ## build, package and test the last commit in a Debian 13 tree (root; ONLY="unit e2e", or T=auth for e2e files)
	$(Q)T="$(T)" sh tests/interop/debian13_test.sh $(VERSION)

# ---- Linters

.PHONY: layers arg-types ctl-columns citations tidy cppcheck lint lint-new format

layers: all $(OTHER_OBJ) ## check that a file includes and calls only its own or lower layers, that pure code needs no event loop, and that only c_src/system needs Linux
	$(Q)sh tests/checks/layers.sh "$(LAYERS)" "$(PURE)" $(BUILD)
	$(Q)sh tests/checks/system_calls.sh $(BUILD)

arg-types: ## check that an incomplete argument type does not compile
	$(Q)sh tests/checks/arg_types.sh $(CC) $(ALL_CFLAGS)

ctl-columns: ## check that a column of a ctl table does not compile without a rule for workers
	$(Q)sh tests/checks/ctl_columns.sh $(CC) $(ALL_CFLAGS)

citations: ## check that numbers, metrics and the tests of promises are where the documents say
	$(Q)sh tests/checks/citations.sh

tidy: all $(OTHER_OBJ) ## find functions that nobody calls, headers that nobody includes, lines that are too long
	$(Q)sh tests/checks/tidy.sh $(BUILD)

# With -j, only the build folder lets it follow calls between files. What it finds there does not set its exit code.
cppcheck: ## cppcheck over the sources
	$(Q)rm -rf build/cppcheck && mkdir -p build/cppcheck
	$(Q)cppcheck -j$$(nproc) --cppcheck-build-dir=build/cppcheck \
		--std=c11 --enable=warning,performance,portability -q -DCPPCHECK -Iinclude --library=tests/lint/cppcheck.cfg \
		--suppressions-list=tests/lint/cppcheck.suppress --suppress=missingIncludeSystem --output-file=build/cppcheck/findings c_src
	$(Q)! grep . build/cppcheck/findings

lint: ## clang-tidy over the sources that lint-new skips
	$(Q)clang-tidy --quiet --warnings-as-errors='*' $(filter $(file <tests/lint/skipped.txt),$(SRC)) -- $(BASE_CFLAGS)

lint-new: export LINT_CFLAGS = $(subst ',,$(BASE_CFLAGS)) -D_GNU_SOURCE= $(TEST_CFLAGS)
lint-new: ## lint all but tests/lint/skipped.txt (FILES="a.c b.js")
	$(Q)bash tests/lint/lint.sh check $(FILES)

format: ## format the files that lint-new checks
	$(Q)bash tests/lint/lint.sh format $(FILES)

# ---- Benchmarks

.PHONY: bench-build bench bench-scale observer-soak

BENCH_OBJ := $(patsubst tests/bench/%.c,$(BUILD)/bench/%.o,$(wildcard tests/bench/lg_*.c) tests/bench/loadgen.c)

$(BUILD)/bench/%.o: tests/bench/%.c $(BUILD)/toolchain
	@mkdir -p $(@D)
	@echo "  CC    $<"
	$(Q)$(CC) $(ALL_CFLAGS) -MMD -MP -c -o $@ $<

$(BUILD)/bench/loadgen: $(BENCH_OBJ)
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^ -lssl -lcrypto -lm

$(BUILD)/bench/lws_echo: $(BUILD)/bench/lws_echo.o
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^ $(shell pkg-config --libs libwebsockets libuv)

$(BUILD)/bench/rex_call: $(BUILD)/bench/rex_call.o $(BUILD)/libbeamgate.a
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^ $(LIBS)

# The edge with the fakes of its unit tests.
$(BUILD)/bench/fan_out: tests/bench/fan_out.c $(BUILD)/libbeamgate.a
	@mkdir -p $(@D)
	$(Q)$(CC) $(ALL_CFLAGS) -Wno-missing-prototypes $(TEST_CFLAGS) $(LDFLAGS_ALL) -o $@ $^ $(LIBS) -lcmocka

bench-build: $(addprefix $(BUILD)/bench/,loadgen lws_echo rex_call fan_out)

# SECONDS=3 and ROUNDS=5 set how long it measures.
# The cases with Phoenix use the application that `make phoenix T=app` has compiled.
bench: export PHOENIX := $(PHOENIX)
bench: export MIX_ENV := prod
bench: export MIX_BUILD_PATH := $(CURDIR)/build/phoenix-$(PHOENIX)/app
bench: export MIX_DEPS_PATH := $(CURDIR)/build/phoenix-$(PHOENIX)/deps
bench: erl_src $(BUILD)/beamgate bench-build ## measure the gateway (QUICK=1: short windows; ONLY="idle tls")
	$(Q)sh rel/setup.sh test
	$(Q)QUICK="$(QUICK)" WINDOW="$(SECONDS)" ONLY="$(ONLY)" ROUNDS="$(ROUNDS)" KEEP="$(KEEP)" \
		sh tests/bench/run.sh $(BUILD)

bench-scale: all erl_src $(BUILD)/bench/loadgen ## hold CLIENTS=200000 idle clients on workers, and a tenth of them; compare what each costs
	$(Q)CLIENTS="$(CLIENTS)" BEAMGATE=$(BUILD)/beamgate sh tests/bench/scale.sh

observer-soak: all erl_src ## WATCHERS=20 Observers for MINUTES=60 must leave nothing behind
	$(Q)BEAMGATE=$(BUILD)/beamgate MINUTES=$(MINUTES) WATCHERS=$(WATCHERS) node tests/bench/observer_soak.js

# ---- The demo

.PHONY: demo demo-build screenshots

demo-build: all erl_src

demo: ## start a demo cluster and make some calls (ONCE=1: then end)
	$(Q)sh rel/setup.sh run
	$(Q)$(MAKE) -s demo-build
	$(if $(UNOPTIMIZED),@echo 'program     $(BUILD)/beamgate is not optimised; run `make` before you measure it')
	$(Q)BEAMGATE=$(BUILD)/beamgate ONCE=$(ONCE) node rel/demo/demo.js

screenshots: ## install what is missing, run the demo under traffic for TRAFFIC_S=180 seconds, and write docs/images/console.png
	$(Q)sh rel/setup.sh check
	$(Q)$(MAKE) -s all erl_src
	$(Q)BEAMGATE=$(BUILD)/beamgate node rel/demo/screenshots.js
