"""The tour of AmqpClientTests with pika. usage: pika-tour.py URI NAME"""
import sys

import pika

uri, name = sys.argv[1:]
connection = pika.BlockingConnection(pika.URLParameters(uri))
channel = connection.channel()
channel.confirm_delivery()
channel.exchange_declare(name, "topic", durable=True)
channel.queue_declare(name, durable=True)
channel.queue_bind(name, name, "order.*")
temporary = channel.queue_declare("", exclusive=True).method.queue
channel.queue_bind(temporary, name, "#.large")

properties = pika.BasicProperties(content_type="text/plain", delivery_mode=2, headers={"count": 7, "shop": {"city": "Oslo"}})
for body in ("one", "two"):
    channel.basic_publish(name, "order.paid", body, properties)
channel.basic_publish(name, "large", bytes(300_000))
try:
    channel.basic_publish(name, "nowhere", "lost", mandatory=True)
except pika.exceptions.UnroutableError as error:
    print("returned", error.messages[0].method.reply_code)
print("ready", channel.queue_declare(name, passive=True).method.message_count)
print("large", len(channel.basic_get(temporary, auto_ack=True)[2]))

other = connection.channel()
channel.basic_qos(prefetch_count=1)
for delivery, properties, body in channel.consume(name):
    headers = properties.headers
    print(body.decode(), str(delivery.redelivered).lower(), properties.content_type, headers["count"] + 1, headers["shop"]["city"])
    if body == b"two":
        other.queue_delete(name)
    elif delivery.redelivered:
        channel.basic_ack(delivery.delivery_tag)
    else:
        channel.basic_nack(delivery.delivery_tag)
print("cancelled")
try:
    other.queue_declare(name, passive=True)
except pika.exceptions.ChannelClosedByBroker as error:
    print("closed", error.reply_code)
connection.close()
