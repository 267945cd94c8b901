"""usage: celery_application.py worker|client default|safe URI"""
import itertools
import os
import sys
import time

from celery import Celery, signals

side, mode, uri = sys.argv[1:]
app = Celery("jobs", broker=uri)
if mode == "safe":
    app.conf.update(task_acks_late=True, broker_transport_options={"confirm_publish": True})
else:
    app.conf.update(result_backend="rpc://")


def say(line):
    # A worker redirects sys.stdout to its log.
    os.write(1, f"{line}\n".encode())


@app.task(bind=True)
def job(task, name, not_before=0):
    if name == "poison":
        raise ValueError(name)
    if name == "flaky" and task.request.retries < 2:
        raise task.retry(countdown=1)
    say(f"early {name}" if time.time() < not_before else f"handled {name}")


@app.task
def twice(number):
    return number * 2


def use_features():
    job.delay("plain")
    job.delay("flaky")
    job.apply_async(("later", time.time() + 4.9), countdown=5)
    say(f"reply {twice.delay(21).get()}")
    say(f"refused {job.delay('poison').get(propagate=False)}")
    if app.control.ping(timeout=60, limit=1):
        say("pong")


def keep_publishing():
    for number in itertools.count():
        try:
            job.delay(number)
            say(f"confirmed {number}")
        except Exception as error:
            say(f"unconfirmed {number}: {error!r}")
        time.sleep(0.005)


if side == "worker":
    signals.worker_ready.connect(lambda **_: say("worker ready"), weak=False)
    app.worker_main(["--quiet", "worker"])
else:
    say("client ready")
    if mode == "safe":
        keep_publishing()
    else:
        use_features()
