/* A native addon that changes files, as a database does. It declares what it needs of Node-API. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

typedef void *any;
typedef struct {
  const char *name;
  any key, method, getter, setter, value;
  int attributes;
  any data;
} Property;
int napi_get_cb_info(any, any, size_t *, any *, any *, any *);
int napi_get_value_string_utf8(any, any, char *, size_t, size_t *);
int napi_create_string_utf8(any, const char *, size_t, any *);
int napi_define_properties(any, any, size_t, Property *);
int napi_create_promise(any, any *, any *);
int napi_resolve_deferred(any, any, any);
int napi_get_undefined(any, any *);
int napi_create_async_work(any, any, any, any, any, any, any *);
int napi_queue_async_work(any, any);

#ifndef ATTRIBUTES
#define ATTRIBUTES 7 /* writable, enumerable, configurable */
#endif

typedef struct {
  char path[4096];
  any deferred, work;
} Job;

static Job *job_of(any env, any info) {
  size_t count = 1;
  any arg;
  Job *job = calloc(1, sizeof(Job));
  napi_get_cb_info(env, info, &count, &arg, NULL, NULL);
  napi_get_value_string_utf8(env, arg, job->path, sizeof job->path, NULL);
  return job;
}

static void append(const char *path) {
  FILE *file = fopen(path, "a");
  fputs("tea", file);
  fclose(file);
}

static any write_now(any env, any info) {
  append(job_of(env, info)->path);
  return NULL;
}

static any remove_now(any env, any info) {
  remove(job_of(env, info)->path);
  return NULL;
}

/* It writes long after the call has returned. */
static void execute(any env, Job *job) {
  usleep(60000);
  append(job->path);
}

static void complete(any env, int status, Job *job) {
  any result;
  napi_get_undefined(env, &result);
  napi_resolve_deferred(env, job->deferred, result);
}

static any write_later(any env, any info) {
  any name, promise;
  Job *job = job_of(env, info);
  napi_create_string_utf8(env, "writing", 7, &name);
  napi_create_promise(env, &job->deferred, &promise);
  napi_create_async_work(env, NULL, name, execute, complete, job, &job->work);
  napi_queue_async_work(env, job->work);
  return promise;
}

any napi_register_module_v1(any env, any exports) {
  Property properties[] = {
      {.name = "write", .method = write_now, .attributes = ATTRIBUTES},
      {.name = "remove", .method = remove_now, .attributes = ATTRIBUTES},
      {.name = "writeLater", .method = write_later, .attributes = ATTRIBUTES},
  };
  napi_define_properties(env, exports, 3, properties);
#ifdef AT_LOAD
  append("loaded.log");
#endif
  return exports;
}
