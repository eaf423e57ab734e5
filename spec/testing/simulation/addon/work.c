/* A native addon that works in the thread pool, as bcrypt does. It declares what it needs of Node-API. */
#include <stdlib.h>
#include <unistd.h>

typedef void *any;
int napi_get_cb_info(any, any, size_t *, any *, any *, any *);
int napi_get_value_int32(any, any, int *);
int napi_create_int32(any, int, any *);
int napi_create_string_utf8(any, const char *, size_t, any *);
int napi_create_function(any, const char *, size_t, any, any, any *);
int napi_set_named_property(any, any, const char *, any);
int napi_create_reference(any, any, unsigned, any *);
int napi_get_reference_value(any, any, any *);
int napi_call_function(any, any, any, size_t, any *, any *);
int napi_create_promise(any, any *, any *);
int napi_resolve_deferred(any, any, any);
int napi_reject_deferred(any, any, any);
int napi_create_async_work(any, any, any, any, any, any, any *);
int napi_queue_async_work(any, any);

typedef struct {
  int ms;
  any callback, deferred, work;
} Job;

static void execute(any env, Job *job) { usleep(abs(job->ms) * 1000); }

static void complete(any env, int status, Job *job) {
  any result, callback;
  napi_create_int32(env, job->ms, &result);
  if (job->callback) {
    napi_get_reference_value(env, job->callback, &callback);
    napi_call_function(env, callback, callback, 1, &result, NULL);
  } else if (job->ms < 0) napi_reject_deferred(env, job->deferred, result);
  else napi_resolve_deferred(env, job->deferred, result);
}

/* work(ms, callback?) sleeps, and gives ms back. A negative ms rejects. Addons make their promise before or
 * after the work: this one does the first for an even ms. */
static any work(any env, any info) {
  size_t count = 2;
  any args[2], name, promise = NULL;
  Job *job = calloc(1, sizeof(Job));
  napi_get_cb_info(env, info, &count, args, NULL, NULL);
  napi_get_value_int32(env, args[0], &job->ms);
  napi_create_string_utf8(env, "sleeping", 8, &name);
  if (count > 1) napi_create_reference(env, args[1], 1, &job->callback);
  else if (job->ms % 2 == 0) napi_create_promise(env, &job->deferred, &promise);
  napi_create_async_work(env, NULL, name, execute, complete, job, &job->work);
  if (count == 1 && !promise) napi_create_promise(env, &job->deferred, &promise);
  napi_queue_async_work(env, job->work);
  return promise;
}

any napi_register_module_v1(any env, any exports) {
  any function;
  napi_create_function(env, "work", 4, work, NULL, &function);
  napi_set_named_property(env, exports, "work", function);
  return exports;
}
