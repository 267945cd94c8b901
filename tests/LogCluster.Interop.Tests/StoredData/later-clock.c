// StoredDataTests preloads this into a node. It advances the wall clock by eleven years, which exceeds the longest message delay.
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = syscall(SYS_clock_gettime, clock, time);
  if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
    time->tv_sec += 11L * 366 * 24 * 60 * 60;
  return result;
}
