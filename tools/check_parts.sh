# The parts of tools/check, which sources this file and defines run, step, build, tests and suite.

all_parts=(default extended packaging lint tooling)
all_parts+=(packages includes optimised asan tsan simulation fuzz)
all_parts+=(robustness autoscaling leases portable kubernetes embedding toolchains debian13 consul)
all_parts+=(databases sites soak renewal previous everyday mutations boringssl)

# The set of tools/setup that a part needs.
packages_of() {
  case $1 in
    default | quick) echo check ;;
    lint) echo lint ;;
    extended | packaging | tooling) echo ci ;;
    *) echo all ;;
  esac
}

# The smallest set that serves all the given parts.
packages_of_all() {
  local set part
  for set in all ci lint check; do
    for part; do
      [ "$(packages_of "$part")" != $set ] || { echo $set && return; }
    done
  done
}

describe_left_out() {
  { is_selected default || is_selected quick; } && ! is_selected extended || return 0
  printf '\nThis run leaves out:\n'
  is_selected default || echo "  tools/check            the larger tests of the default suite"
  cat <<'END'
  tools/check extended   the other tests on real daemons, PostgreSQL and MariaDB, the web UI,
                         the demo, most commands of the CLI, random key changes, the CA, bus
                         and lease simulators, fuzz inputs and examples
  tools/check tooling    the tests of the scripts and benchmarks in tools/
  .ci/run                both suites, lint and the packages
  tools/check --all      also the sanitizers, long simulations and other systems (takes hours)
END
}

query() { "${bazel[@]}" query --noshow_progress "$1" </dev/null; }

check_default() { suite "default suite" 3600 --config=default //...; }

check_quick() { tests "small tests" 3600 --config=default --test_size_filters=small //...; }

# Fails for each test file that no Bazel test uses.
find_unused_tests() {
  local file
  query 'kind("source file", deps(kind(_test, //...)))' | sed 's,^//,,; s,:,/,' >"$work/used"
  for file in $(find cmd docs tests tools -name '*_test.cc' -o -name '*_test.py'); do
    grep -qxF "$file" "$work/used" || failures+=("$file has no test target in BUILD.bazel")
  done
}

# Lint uses the CPU time that the tests leave. With autogroups, the kernel compares nice values only
# within a session. So lint gets its own session, and lowers that session's priority too.
lint_job=
start_lint() {
  setsid sh -c 'echo 19 2>/dev/null >/proc/self/autogroup; exec nice -n 19 "$@"' sh \
    timeout 3600 tools/lint >"$work/lint" 2>&1 </dev/null &
  lint_job=$!
}

# Succeeds if lint was started in the background and has passed.
await_lint() {
  local begin=$SECONDS code=0
  [ -n "$lint_job" ] || return 1
  echo "== lint, started in the background"
  ! jobs -pr | grep -qx "$lint_job" || echo 0 2>/dev/null >"/proc/$lint_job/autogroup"
  wait "$lint_job" || code=$?
  cat "$work/lint"
  end_stage "background lint" $code $begin
  return $code
}

check_extended() {
  [[ " ${unfinished[*]} " != *" lint "* ]] || start_lint
  suite "extended suite" 5400 --config=extended //...
  step "generated reference" 600 tools/reference --check
  step "purity of the core: the dependency graph" 600 tools/purity --query
  find_unused_tests
}

check_tooling() {
  tests "the scripts and benchmarks" 3600 --config=tooling //...
  step "purity of the core: planted includes are found" 1200 tools/purity --planted
}

check_lint() {
  local good skips
  # The background run can time out on a busy machine. A second run skips the files that passed.
  await_lint || run lint 2400 bash -o pipefail -c 'tools/lint | tee "$0"' "$work/lint" ||
    failures+=(lint)
  read -r good _ _ _ skips _ < <(grep -E '^[0-9]+ passed, ' "$work/lint")
  passed=$((passed + good)) skipped=$((skipped + skips))
}

# GCC compiles all product code once, for the packages and the examples.
# That also finds an include which only clang's precompiled header supplies.
check_packaging() {
  local -x SOTTO_DEBS=$work/debs
  step "build the packages" 3600 tools/package/deb --out "$SOTTO_DEBS" --config fastbuild || return
  step "examples out of tree: CMake, pkg-config, Bazel" 1800 tests/examples/out_of_tree.py
  tests "the packages, the Helm chart and the database clients" 1800 --config=manual \
    //tests/package:deb_test //tests/container:chart_test \
    //tests/compatibility:database_clients_test
}

check_packages() {
  step "the packages in a fresh Debian" 5400 tests/package/fresh_debian.py
  step "the first week on three systemd hosts" 7200 tests/package/first_week.py
  step "routine work behind a virtual IP address" 7200 tests/package/routine_work.py
  tests "DNS resolvers" 7200 --config=manual //tests/e2e/discovery:resolvers_test
  tests "the rolling deploy" 1800 --config=manual //tests/e2e/discovery:deploy_test
  tests "incidents on real daemons" 1800 --config=manual //tests/web:incidents_test
  tests "the interactive demo" 1800 --config=manual //tests/e2e:cli/demo_menu_test
}

check_previous() {
  tests "upgrades, rollbacks and mixed clusters" 7200 --config=manual \
    //tests/compatibility:upgrade_test //tests/e2e:upgrade/released_test
  build "build the programs" //cmd/sotto //cmd/sottod &&
    step "the previous release's tests on today's programs" 10800 \
      tests/compatibility/previous_release.py
}

check_everyday() {
  build "build the programs" //cmd/sotto //cmd/sottod &&
    step "an ordinary day, beside the previous release" 5400 tools/bench/everyday
}

# In a unity build, a source sees the headers of its neighbours. With clang, a test also sees the
# precompiled ones.
check_includes() {
  build "build each source alone" --config=gcc --define=sotto_unity=0 //cmd/... //gossip/...
  build "build the tests with GCC" --config=gcc //tests/...
}

# Release builds are optimised, and some warnings appear only then.
check_optimised() {
  build "build, optimised" --config=opt --force_pic //...
  step "examples out of tree, optimised" 1800 tests/examples/out_of_tree.py --config opt
}

check_asan() {
  tests "tests, asan and ubsan" 7200 --config=asan --build_tests_only --test_tag_filters=-python \
    //tests/...
}

# A race takes two threads: those of a node, or of the HTTP server.
check_tsan() {
  local threaded
  mapfile -t threaded < <(query 'kind(_test,
    rdeps(//tests/..., set(//gossip:node //gossip/server/http)))
    except attr(tags, "notsan|python", //tests/...)')
  tests "tests, tsan" 7200 --config=tsan "${threaded[@]}"
}

# The commit hash selects the seeds, so each commit tries new ones.
first_seed() { echo "${SIM_SEED:-$((16#$(git rev-parse --short=7 HEAD 2>/dev/null || echo 1)))}"; }

check_simulation() {
  local seed=$(first_seed)
  local flags=(--config=opt --force_pic --build_tests_only --test_timeout=1800)
  local -x SIM_SEED=$seed
  SIM_SEEDS=50 tests "simulation, from seed $seed" 3600 "${flags[@]}" //tests/sim/...
  tests "findings on 1,000 members" 1800 "${flags[@]}" //tests/sim:findings_test
  step "member state, 2,000 seeds" 1800 bash -o pipefail -c \
    "tools/sim --scenario=state_chaos --seed=$seed --seeds=2000 | sed '/^ok /d'"
  SIM_SEEDS=2000 tests "the agent, 2,000 seeds" 1800 "${flags[@]}" //tests/sim/agent:seeds_test
  SIM_SEEDS=5000 tests "the bus, 5,000 seeds" 1800 "${flags[@]}" //tests/sim:bus_sim_test
  SIM_SEEDS=500 tests "2,000 leaves" 1800 "${flags[@]}" //tests/sim:sim_topic_losses_test
}

check_mutations() { step "mutations in the agent simulation" 10800 tests/sim/agent/mutate.py; }

# Runs each fuzzer from its corpus. A finding is a crash.
check_fuzz() {
  local name bin targets
  mapfile -t targets < <(query 'kind(cc_test, //tests/fuzz:*)')
  [ ${#targets[@]} -gt 0 ] || { failures+=("fuzz (no fuzzer found)") && return; }
  build "build the fuzzers" --config=fuzz "${targets[@]}" || return
  bin=$("${bazel[@]}" info --config=fuzz bazel-bin </dev/null 2>/dev/null)
  for name in "${targets[@]##*:}"; do
    mkdir -p "$work/corpus/$name"
    step "fuzz $name for 60 s" 180 "$bin/tests/fuzz/$name" -max_total_time=60 -timeout=10 \
      -rss_limit_mb=2048 -print_final_stats=1 -verbosity=0 -artifact_prefix="${TMPDIR:-/tmp}/" \
      "$work/corpus/$name" "tests/fuzz/corpus/$name"
  done
}

# robustness_seeds NAME FIRST COUNT JOBS BUILD_FLAGS...
robustness_seeds() {
  build "build the programs, $1" "${@:5}" //cmd/sotto //cmd/sottod &&
    SIM_SEED=$2 SIM_SEEDS=$3 step "robustness, $1, $3 seeds from $2" $((3600 + 300 * $3)) \
      tests/robustness/run.py --jobs "$4"
}

# Each sanitizer gets another tenth of the seeds.
check_robustness() {
  local seed=$(first_seed) count=${SIM_SEEDS:-50} cores=$(nproc)
  local tenth=$(((count + 9) / 10))
  robustness_seeds "no sanitizer" "$seed" "$count" $((2 * cores))
  build "build the embedder" //tests/robustness:embedder &&
    SIM_SEED=$seed SIM_SEEDS=$tenth step "robustness, embedded" $((3600 + 300 * tenth)) \
      tests/robustness/run.py --embedder bazel-bin/tests/robustness/embedder
  robustness_seeds asan $((seed + count)) $tenth "$cores" --config=asan
  robustness_seeds tsan $((seed + count + tenth)) $tenth "$cores" --config=tsan
}

check_soak() {
  build "build the programs" //cmd/sotto //cmd/sottod &&
    step "soak: five daemons for one hour" 7200 tests/soak/run.py
}

check_renewal() {
  local trial=tests/embedding/renewal_trial.py minutes=${SOTTO_MINUTES:-30}
  build "build the programs" //cmd/sotto //tests/robustness:embedder || return
  step "state after a renewal among 16 nodes" 1800 $trial spread
  step "five replicas renew for $minutes minutes" $((minutes * 60 + 600)) $trial endure \
    --minutes "$minutes"
}

check_autoscaling() {
  build "build the programs" //cmd/sotto //cmd/sottod &&
    step "autoscaling: 300 short-lived hosts" 3600 tests/package/autoscaling.py
}

check_leases() {
  tests "the Spin models, 10,000 seeds, sotto vip and the crontab line" 7200 --config=manual \
    --test_env=SOTTO_LONG=1 //tests/models:all //tests/lease:simulation_test \
    //tests/e2e/locks:{vip,cron}_test
  tests "locks from the database: mutations, all disturbances, and upgrades" 7200 --config=manual \
    --test_env=SOTTO_LONG=1 --test_timeout=3600 \
    //tests/lease:{row_simulation,row_mutations}_test \
    //tests/e2e/locks:{database,database_change}_test
  build "build the programs, optimised" --config=opt --force_pic //cmd/sotto //cmd/sottod &&
    step "locks and the virtual IP under faults" 1800 tools/bench/locks
}

check_sites() {
  tests "real daemons across long links and small paths" 3600 --config=manual \
    //tests/e2e:network/sites_test
  step "three sites, beside serf and NATS" 10800 tools/bench/sites
}

check_portable() {
  tests "the install script" 1800 --config=manual //tests/package:installer_test
  tests "the development container" 3600 --config=manual //tests/package:dev_container_test
  step "build the release" 14400 tools/package/release --out "$work/release" &&
    step "the release on Debian 13, glibc 2.34, arm64 and podman" 5400 tests/package/portable.py \
      "$work/release"
}

# SOTTO_RELEASE names a directory from tools/package/release, whose image is then tested.
check_kubernetes() {
  [ -n "${SOTTO_RELEASE:-}" ] ||
    build "build the programs" //cmd/sotto //cmd/sottod //cmd/web:sotto-web || return
  step "the Helm chart on a kubelet" 3600 tests/container/kubernetes.py \
    ${SOTTO_RELEASE:+--release "$SOTTO_RELEASE"}
}

check_embedding() {
  tests "the CLI operates embedded servers" 3600 --config=manual //tests/embedding:operation_test
  tests "30 replicas are replaced" 3600 --config=manual //tests/embedding:deploy_test \
    --test_env=DEPLOY_REPLACEMENTS=30 --test_env=DEPLOY_MINUTES=0,2,3,4
  step "missing libraries, and libraries in another prefix" 900 tests/examples/system_libraries.py
  step "from a git URL: the tutorial, Bazel 4, Bazel 7 with bzlmod, CMake on Debian 13" 7200 \
    tests/examples/from_git.py
  step "the example daemon with a team's own libraries: Bazel 7 and CMake" 7200 \
    tests/examples/own_libraries.py
}

check_toolchains() {
  step "current compilers and libraries" 7200 tests/examples/current_libraries.py
}

# SOTTO_BORINGSSL names a directory with a current BoringSSL. The default is Debian 13's old copy.
check_boringssl() {
  step "BoringSSL in place of OpenSSL" 7200 tests/compatibility/boringssl.py \
    ${SOTTO_BORINGSSL:+"$SOTTO_BORINGSSL"}
  if [ -n "${SOTTO_BORINGSSL:-}" ]; then
    step "a Bazel monorepo without the host's libraries" 7200 tests/examples/monorepo.py \
      "$SOTTO_BORINGSSL"
  else
    echo "The mixed clusters and the monorepo did not run, because SOTTO_BORINGSSL is not set."
    skipped=$((skipped + 1))
  fi
}

# Runs on a clone of the last commit. Bazel cannot tell the compilers of two releases apart, so the
# clone must not get this machine's .user.bazelrc with its disk cache.
check_debian13() {
  local debian=(tests/package/debian_root.py --keep check --mount "$work/debian13:/src"
    --mount "$work/gcc:$work/gcc" trixie)
  local path="PATH=\$PATH:$work/gcc/bin"
  step "clone" 300 git clone --quiet . "$work/debian13" &&
    step "install GCC 16" 1800 micromamba create --yes --quiet --prefix "$work/gcc" \
      --override-channels --channel conda-forge gxx_impl_linux-64=16 &&
    step "setup on Debian 13" 3600 "${debian[@]}" --online "$path /src/tools/setup ci" &&
    step "tools/demo on Debian 13" 3600 "${debian[@]}" "$path /src/tools/demo --once" &&
    step ".ci/run on Debian 13" 7200 "${debian[@]}" "$path /src/.ci/run"
}

# The servers run as another user, so they cannot be installed in a private directory.
check_databases() {
  local package kind servers=$work/servers
  chmod a+x "$work"
  for package in mysql-server=8.4 mysql-server=9 postgresql; do
    [ $package = postgresql ] && kind=postgres || kind=mysql
    step "install $package from conda-forge" 1800 micromamba create --yes --quiet \
      --prefix "$servers" --override-channels --channel conda-forge "$package" &&
      tests "the store on $(basename "$servers/conda-meta/${package%=*}"-[0-9]* .json)" 3600 \
        --config=manual "--test_env=SOTTO_${kind^^}_BIN=$servers/bin" \
        "//tests/store:${kind}_conformance_test"
    rm -rf "$servers"
  done
}

check_consul() {
  tests "Consul's clients" 3600 --config=manual //tests/e2e/discovery:consul_clients_test
}
