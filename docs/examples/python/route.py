"""A message goes to every topic whose pattern matches: * is one word, and # any number of words."""
from cluster import create_topic, send, show

for target in ["billing", "europe", "unrouted"]:
    create_topic(target)
create_topic(
    "events",
    {"exchange.type": "topic", "exchange.bindings": "billing:order.*.paid,europe:order.eu.#", "exchange.alternate.topic": "unrouted"},
)

for kind in ["order.us.paid", "order.eu.parcel.lost", "user.renamed", "order.eu.paid"]:
    send("events", "customer-1", kind, {"x-routing-key": kind})

show("billing", count=2)
show("europe", count=2)
show("unrouted", count=1)
