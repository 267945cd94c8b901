/* Loaded into a node before libc (LD_PRELOAD). It moves the node's clock, stalls or fails its writes, and notes in each file how much of it was
   flushed, so that a test can take away the rest as a power loss would. PreloadedFaults.cs sets the switches in a file that both map. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <linux/aio_abi.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

struct switches { volatile int64_t clock_offset_ms, is_stalled, error; };

static struct switches none;
static struct switches *switches = &none;

__attribute__((constructor)) static void map_switches(void) {
  const char *path = getenv("CHAOS_SWITCHES");
  int fd = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
  void *mapped = fd < 0 ? MAP_FAILED : mmap(0, sizeof none, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (mapped != MAP_FAILED) switches = mapped;
  if (fd >= 0) close(fd);
}

/* 0 if a write may go on. */
static int disk_fault(void) {
  while (switches->is_stalled) usleep(10000);
  if (!switches->error) return 0;
  /* A repeated call succeeds. */
  static __thread int was_interrupted;
  if (switches->error == EINTR && (was_interrupted = !was_interrupted) == 0) return 0;
  errno = (int)switches->error;
  return -1;
}

static int is_file(int fd, struct stat *found) { return fstat(fd, found) == 0 && S_ISREG(found->st_mode); }

static int file_fault(int fd) {
  struct stat found;
  return (switches->is_stalled || switches->error) && is_file(fd, &found) ? disk_fault() : 0;
}

ssize_t write(int fd, const void *bytes, size_t size) { return file_fault(fd) ? -1 : syscall(SYS_write, fd, bytes, size); }
ssize_t writev(int fd, const struct iovec *parts, int count) { return file_fault(fd) ? -1 : syscall(SYS_writev, fd, parts, count); }
ssize_t pwrite64(int fd, const void *bytes, size_t size, off64_t at) { return disk_fault() ? -1 : syscall(SYS_pwrite64, fd, bytes, size, at); }
ssize_t pwrite(int fd, const void *bytes, size_t size, off_t at) { return pwrite64(fd, bytes, size, at); }
ssize_t pwritev64(int fd, const struct iovec *parts, int count, off64_t at) { return disk_fault() ? -1 : syscall(SYS_pwritev, fd, parts, count, at, 0L); }
ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t at) { return pwritev64(fd, parts, count, at); }
/* How much of a file is durable, in an attribute of the file. Threads may flush and truncate it at the same time. */
static const char *const flushed = "user.flushed";
static pthread_mutex_t noting = PTHREAD_MUTEX_INITIALIZER;

int ftruncate64(int fd, off64_t length) {
  int64_t known;
  if (disk_fault()) return -1;
  pthread_mutex_lock(&noting);
  int result = (int)syscall(SYS_ftruncate, fd, length);
  if (!result && fgetxattr(fd, flushed, &known, sizeof known) == sizeof known && known > length) fsetxattr(fd, flushed, &length, sizeof length, 0);
  pthread_mutex_unlock(&noting);
  return result;
}

int ftruncate(int fd, off_t length) { return ftruncate64(fd, length); }

static void note_flushed(const char *path, int64_t size) {
  int64_t known;
  pthread_mutex_lock(&noting);
  if (getxattr(path, flushed, &known, sizeof known) != sizeof known || known < size) setxattr(path, flushed, &size, sizeof size, 0);
  pthread_mutex_unlock(&noting);
}

static void note_flushed_descriptor(int fd, int64_t size) {
  char path[32];
  snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
  note_flushed(path, size);
}

static int flush(int fd, long call) {
  struct stat before;
  int known = is_file(fd, &before);
  if (disk_fault() || syscall(call, fd)) return -1;
  if (known) note_flushed_descriptor(fd, before.st_size);
  return 0;
}

int fsync(int fd) { return flush(fd, SYS_fsync); }
int fdatasync(int fd) { return flush(fd, SYS_fdatasync); }

/* The files that a flush of the whole disk covers. One flush at a time. */
static struct { char *path; int64_t size; } *covered;
static size_t covered_count;
static pthread_mutex_t flushing_all = PTHREAD_MUTEX_INITIALIZER;

static int cover(const char *path, const struct stat *found, int type, struct FTW *place) {
  (void)place;
  if (type != FTW_F) return 0;
  covered = realloc(covered, (covered_count + 1) * sizeof *covered);
  covered[covered_count].path = strdup(path);
  covered[covered_count++].size = found->st_size;
  return 0;
}

int syncfs(int fd) {
  char link[32], directory[PATH_MAX] = "";
  if (disk_fault()) return -1;
  pthread_mutex_lock(&flushing_all);
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  /* The walk ends early if a directory is deleted meanwhile. Files that are covered twice do no harm. */
  if (readlink(link, directory, sizeof directory - 1) > 0)
    for (int tries = 0; tries < 5 && nftw(directory, cover, 16, FTW_PHYS); tries++);
  int result = (int)syscall(SYS_syncfs, fd);
  while (covered_count > 0) {
    covered_count--;
    if (!result) note_flushed(covered[covered_count].path, covered[covered_count].size);
    free(covered[covered_count].path);
  }
  pthread_mutex_unlock(&flushing_all);
  return result;
}

/* The size of each file when its asynchronous flush was submitted, by the request's data field. The same thread collects the results. */
#define FLUSHES_MAX 32
static __thread struct { int fd; int64_t size; } submitted[FLUSHES_MAX];
static __thread int awaits_flushes;

/* The journal's direct writes are durable when they complete, so they only stall or fail. Asynchronous flushes are also noted. */
static long raw_call(long number, long first, long second, long third, long fourth, long fifth) {
  if (number == SYS_io_submit) {
    if (disk_fault()) return -1;
    struct iocb **requests = (struct iocb **)third;
    struct stat before;
    for (long i = 0; i < second; i++)
      if (requests[i]->aio_lio_opcode == IOCB_CMD_FDSYNC && requests[i]->aio_data < FLUSHES_MAX && is_file(requests[i]->aio_fildes, &before)) {
        submitted[requests[i]->aio_data].fd = requests[i]->aio_fildes;
        submitted[requests[i]->aio_data].size = before.st_size;
      }
  }
  long result = syscall(number, first, second, third, fourth, fifth);
  if (number == SYS_io_submit && result > 0 && (*(struct iocb **)third)->aio_lio_opcode == IOCB_CMD_FDSYNC) awaits_flushes = (int)result;
  for (long i = 0; number == SYS_io_getevents && awaits_flushes > 0 && i < result; i++, awaits_flushes--) {
    struct io_event *done = (struct io_event *)fourth + i;
    if (done->res == 0) note_flushed_descriptor(submitted[done->data].fd, submitted[done->data].size);
  }
  return result;
}

/* Managed code looks these up in libc itself. */
void *dlsym(void *library, const char *name) {
  static void *(*real)(void *, const char *);
  if (!real) real = dlvsym(RTLD_NEXT, "dlsym", "GLIBC_2.34");
  if (!real) real = dlvsym(RTLD_NEXT, "dlsym", "GLIBC_2.2.5");
  if (!strcmp(name, "fdatasync")) return fdatasync;
  if (!strcmp(name, "fsync")) return fsync;
  if (!strcmp(name, "syncfs")) return syncfs;
  if (!strcmp(name, "syscall")) return raw_call;
  return real(library, name);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  static int (*real)(clockid_t, struct timespec *);
  if (!real) real = dlvsym(RTLD_NEXT, "clock_gettime", "GLIBC_2.17");
  int result = real ? real(clock, now) : (int)syscall(SYS_clock_gettime, clock, now);
  if (clock == CLOCK_REALTIME) now->tv_sec += switches->clock_offset_ms / 1000;
  return result;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
  struct timespec precise;
  (void)zone;
  clock_gettime(CLOCK_REALTIME, &precise);
  now->tv_sec = precise.tv_sec;
  now->tv_usec = precise.tv_nsec / 1000;
  return 0;
}

time_t time(time_t *result) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (result) *result = now.tv_sec;
  return now.tv_sec;
}
