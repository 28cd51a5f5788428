# What .ci/run and .ci/long share. They set LIMIT_S, the time after which a run that hangs is ended.
# Some variables are only for those two scripts.
# shellcheck shell=bash disable=SC2034

# Deno's own list of authorities, and the machine's: behind a TLS proxy only the latter knows the proxy.
export DENO_TLS_CA_STORE=system,mozilla
export NO_COLOR=1
export npm_config_update_notifier=false
# Tests that CI must not skip fail instead.
export CI=true

if [ -n "${UPDATE:-}" ]; then
  echo "With UPDATE, tests accept any output. Unset it." >&2
  exit 2
fi

# Prints the directory of the official Deno of this version.
deno_directory() {
  dirname "$(npx -y "deno@$1" eval 'console.log(Deno.execPath())')"
}

readonly USERS_PATH=$PATH
# The first line of the shipped script also finds this Deno.
PATH=$(deno_directory "$(.ci/deno_version)"):$PATH

# Temporary files are in memory, if this user may mount. A disk that is shared with other tests or machines can need
# half a second for each sync, and then requests to healthy clusters time out.
readonly ON_DISK=${TMPDIR:-/tmp}
scratch=$(mktemp -d)
trap 'umount -l "$scratch" 2>/dev/null || true; rm -rf "$scratch"' EXIT
mount -t tmpfs tmpfs "$scratch" 2>/dev/null || echo "== temporary files stay on the disk"
export TMPDIR=$scratch/tmp
# Some tests act as another user.
chmod 755 "$scratch"
mkdir -m 1777 "$TMPDIR"

passed=0
failed=0
output=$scratch/output
touch "$scratch/failures"

# Runs a command within what is left of the time; its output is shown and kept in $output.
attempt() {
  local name=$1
  shift
  echo "== $SECONDS s  $name: $*"
  local status=0
  timeout --kill-after=10 $((LIMIT_S > SECONDS ? LIMIT_S - SECONDS : 1)) "$@" 2>&1 | tee "$output" || status=$?
  if [ $status -eq 124 ]; then echo "$name: no time left of $LIMIT_S s"; fi
  return $status
}

# Counts a failure that no test has reported.
fail() {
  failed=$((failed + 1))
  echo "== $1 FAILED${2:+: $2}" | tee -a "$scratch/failures"
}

# A step that passes or fails as a whole; counts when it fails.
step() {
  attempt "$@" || fail "$1"
}

# A step that runs tests; adds up its lines of counts.
tests() {
  local status=0 counts
  attempt "$@" || status=$?
  grep '^FAILED ' "$output" | sort -u >>"$scratch/failures" || true
  counts=$(awk '/^[0-9]+ passed, [0-9]+ failed/ { p += $1; f += $3; n++ } END { if (n) print p, f }' "$output")
  if [ -z "$counts" ]; then
    fail "$1" "it exited with $status and printed no counts"
    return
  fi
  passed=$((passed + ${counts% *}))
  failed=$((failed + ${counts#* }))
  if [ "${counts#* }" != 0 ]; then
    echo "== $1 FAILED" | tee -a "$scratch/failures"
  elif [ $status -ne 0 ]; then
    fail "$1" "it exited with $status, although no test failed"
  fi
}

# Debian starts the services of new packages, unless policy-rc.d exits with 101. An existing policy is kept.
install_packages() (
  policy=/usr/sbin/policy-rc.d
  if [ ! -e $policy ]; then
    trap 'rm -f $policy' EXIT
    printf '#!/bin/sh\nexit 101\n' >$policy && chmod +x $policy || exit
  fi
  apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y "$@"
)

# Whether a missing program is a failure. Only a contributor without root is excused, who cannot install it.
needs_all_programs() {
  [ "$(id -u)" = 0 ] || [ -n "${GITHUB_ACTIONS:-}" ]
}

# Installs the programs that steps and single tests ask for, each PROGRAM or PROGRAM:PACKAGE. Without them, most of those
# tests say that they are ignored.
provide() {
  local missing=() each
  for each in "$@"; do command -v "${each%:*}" >/dev/null || missing+=("${each#*:}"); done
  if [ ${#missing[@]} -eq 0 ]; then return; fi
  if [ "$(id -u)" = 0 ]; then
    echo "== installing ${missing[*]}"
    if install_packages "${missing[@]}" >"$scratch/apt" 2>&1; then return; fi
    tail -3 "$scratch/apt"
  fi
  if needs_all_programs; then
    fail "installing programs" "this machine lacks ${missing[*]}"
  else
    echo "== only root can install ${missing[*]}; going on without"
  fi
}

# Prints the failures and the counts, and fails if there are failures.
finish() {
  echo "== done in $SECONDS s"
  cat "$scratch/failures"
  echo "$passed passed, $failed failed"
  [ $failed -eq 0 ]
}
