"""Each order schedules its own expiry, and a payment cancels that message."""
from cluster import create_topic, send, show


def place(order):
    send("expiries.delayed", order, "is unpaid", {"x-message-id": order, "x-delay-ms": 10_000})


def pay(order):
    send("expiries.delayed", order, "", {"x-message-id": order, "x-action": "cancel"})


create_topic("expiries")
create_topic("expiries.delayed", {"exchange.type": "fanout", "exchange.bindings": "expiries"})

place("order-1")
pay("order-1")
place("order-2")
show("expiries", count=1)
