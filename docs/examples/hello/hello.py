"""Writes a record, and reads it in a consumer group. Usage, with kafka-python: python3 hello.py [HOST:PORT]"""
import sys

from kafka import KafkaConsumer, KafkaProducer

client = {"bootstrap_servers": sys.argv[1:] or "localhost:9092", "api_version": (2, 5, 0)}
producer = KafkaProducer(**client, acks="all", retries=10)
producer.send("hello-python", b"Hello from Python").get()
producer.close()

consumer = KafkaConsumer("hello-python", **client, group_id="hello-python", auto_offset_reset="earliest")
print(next(consumer).value.decode())
consumer.close()
