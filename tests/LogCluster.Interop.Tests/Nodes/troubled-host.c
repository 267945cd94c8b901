// Preloaded into a node by TroubledHostTests. A call fails while the directory $TROUBLES has a file of its name.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define REAL(call) ((__typeof__(&call))dlsym(RTLD_NEXT, #call))

static int has_trouble(const char *name) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/%s", getenv("TROUBLES"), name);
  return access(path, F_OK) == 0;
}

static int fail(int error) {
  errno = error;
  return -1;
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *argument) {
  return has_trouble("pthread_create") ? EAGAIN : REAL(pthread_create)(thread, attributes, run, argument);
}

int syncfs(int file) { return has_trouble("syncfs") ? fail(ENOSYS) : REAL(syncfs)(file); }

int fdatasync(int file) { return has_trouble("fdatasync") ? fail(EPERM) : REAL(fdatasync)(file); }
