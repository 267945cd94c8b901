"""Stands for a service that was written for RabbitMQ."""
import os

import pika

with pika.BlockingConnection(pika.URLParameters(os.environ["ConnectionStrings__rabbit"])) as connection:
    channel = connection.channel()
    channel.queue_declare("jobs", durable=True)
    channel.basic_publish("", "jobs", "job-17")
    _, _, body = next(channel.consume("jobs", auto_ack=True))
    assert body == b"job-17"
