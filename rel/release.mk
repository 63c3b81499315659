# The rules for the portable program, the packages and a release. The Makefile includes them.

.PHONY: portable deb package release record-release

# The portable program has the same objects. These libraries are inside it, each as ARCHIVE:PACKAGE of Debian. It is
# linked each time, since an updated archive may have an old date.
INSIDE := websockets:libwebsockets-dev cap:libcap-dev uv_a:libuv1-dev jansson:libjansson-dev yaml:libyaml-dev \
          nghttp2:libnghttp2-dev
inside = $(foreach pair,$(INSIDE),$(word $(1),$(subst :, ,$(pair))))
portable: $(SRC:c_src/%.c=$(BUILD)/%.o) $(GENERATED_OBJ) $(PORTABLE_OBJ) ## the program that needs only glibc, OpenSSL and zlib, in build/gcc/portable (Debian 12)
	@echo "  LINK  $(BUILD)/portable/beamgate"
	$(Q)rm -rf $(BUILD)/portable && mkdir $(BUILD)/portable
	$(Q)$(CC) $(LDFLAGS_ALL) -Wl,--wrap=_lws_log -o $(BUILD)/portable/beamgate $^ $(EI_LIBS) \
		-Wl,-Bstatic $(addprefix -l,$(call inside,1)) -Wl,-Bdynamic -lssl -lcrypto -lz -lm
	$(Q)OBJCOPY="$$($(CC) -print-prog-name=objcopy)" sh rel/split_symbols.sh $(BUILD)/portable/beamgate $(BUILD)/portable.debug
	$(Q)SYSROOT="$(SYSROOT)" sh rel/portable.sh $(VERSION) $(BUILD)/portable/beamgate $(ERL_INTERFACE) $(call inside,2)

# A package fits the release that built it, so its version names that: 3.1.0+debian12.
DEB_VERSION = $(VERSION)+$(shell . /etc/os-release && echo "$$ID$${VERSION_ID:-}" | tr -cd a-z0-9.)
DEB = build/beamgate_$(DEB_VERSION)_$(shell dpkg --print-architecture).deb
deb: $(BUILD)/beamgate ## a Debian package for this machine's release and architecture, and its symbols, in build/
	+$(Q)sh rel/debian/build.sh $(DEB_VERSION) build

package: portable ## the files of the Hex package, with the portable programs for amd64 and arm64, in build/package
	+$(Q)sh rel/arm64.sh portable
	$(Q)sh rel/package.sh build/package $(BUILD)/portable build/arm64/portable

release: ## Hex package, portable programs, Debian package, symbols, sources and checksums, in build/release (Debian 12, Hex)
	+$(Q)sh rel/release.sh $(VERSION) $(DEB) $(BUILD)

record-release: all erl_src ## record what this version offers, for the compatibility test (NAME= TREE= for another build)
	$(Q)node tests/compat/record.js $(or $(NAME),$(VERSION)) $(or $(TREE),.) $(or $(TREE),.)/$(BUILD)/beamgate
