# shellcheck shell=bash
# Sourced by scripts that end with `print_cost NAME`. It counts the CPU time of the whole machine, because the
# shell's own count misses daemons and the processes that end with their PID namespace.
busy_ticks() { awk '$1 == "cpu" { printf "%.0f", $2 + $3 + $4 + $7 + $8 }' /proc/stat; }
ticks_at_start=$(busy_ticks)

print_cost() {
  awk -v name="$1" -v elapsed="$SECONDS" -v cpu=$((($(busy_ticks) - ticks_at_start) / $(getconf CLK_TCK))) \
    'BEGIN { printf "%s took %.1f minutes, in which this machine used %.1f CPU minutes\n", name, elapsed / 60, cpu / 60 }'
}
