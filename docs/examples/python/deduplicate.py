"""The exchange remembers each id for ten minutes, and drops further messages with it."""
from cluster import create_topic, send, show

create_topic("payments")
create_topic("payments.once", {"exchange.type": "fanout", "exchange.bindings": "payments", "exchange.deduplication.window.ms": "600000"})

for payment in ["payment-1", "payment-1", "payment-2"]:
    send("payments.once", "customer-1", payment, {"x-message-id": payment})

show("payments", count=2)
