"""A prepared message arrives only if the database commits, even if the application crashes in between."""
import sqlite3

from cluster import create_topic, receive, send, show

create_topic("orders")
create_topic("orders.checks")
create_topic(
    "orders.half",
    {
        "exchange.type": "fanout",
        "exchange.bindings": "orders",
        "exchange.check.topic": "orders.checks",
        "exchange.check.interval.ms": "5000",
    },
)
database = sqlite3.connect(":memory:")
database.execute("CREATE TABLE orders (id TEXT PRIMARY KEY, state TEXT)")


def prepare(order):
    send("orders.half", order, "is placed", {"x-message-id": order, "x-action": "prepare"})
    database.execute("INSERT INTO orders VALUES (?, 'placed')", [order])


def decide(order, action):
    send("orders.half", order, "", {"x-message-id": order, "x-action": action})


prepare("order-1")
database.commit()
decide("order-1", "commit")

prepare("order-2")
database.rollback()
decide("order-2", "rollback")

# A crash before the database commits, and one after it: the exchange gets no decision.
prepare("order-3")
database.rollback()
prepare("order-4")
database.commit()

for check in receive("orders.checks", group="order-checkers"):
    with database:
        # The transaction may only be slow. This row makes its insert fail, so a rollback stays the right answer.
        database.execute("INSERT INTO orders VALUES (?, 'abandoned') ON CONFLICT DO NOTHING", [check.key])
    (state,) = database.execute("SELECT state FROM orders WHERE id = ?", [check.key]).fetchone()
    decide(check.key, "rollback" if state == "abandoned" else "commit")
    if check.key == "order-4":
        break  # An application keeps answering.

show("orders", count=2)
