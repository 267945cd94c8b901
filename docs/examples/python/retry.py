"""A failed message waits in an exchange, twice as long each time, while the group goes on with the others."""
from itertools import islice

from cluster import create_topic, receive, send, show

ATTEMPTS_MAX = 3

create_topic("mails")
create_topic("mails.failed")
create_topic("mails.retry", {"exchange.type": "fanout", "exchange.bindings": "mails"})
send("mails", "mail-1", "busy")
send("mails", "mail-2", "poison")
send("mails", "mail-3", "fine")

for mail in islice(receive("mails", group="mailers"), 6):
    attempt = int(dict(mail.headers).get("x-attempt", 1))
    is_sent = mail.value == "fine" or (mail.value == "busy" and attempt > 1)  # Your work goes here.
    print(f"{mail.key}, attempt {attempt}: {'sent' if is_sent else 'failed'}")
    if is_sent:
        continue
    if attempt < ATTEMPTS_MAX:
        send("mails.retry", mail.key, mail.value, {"x-attempt": attempt + 1, "x-delay-ms": 500 * 2 ** (attempt - 1)})
    else:
        send("mails.failed", mail.key, mail.value)

show("mails.failed", count=1)
