"""The calls of kafka-python that all recipes share. Nothing here is specific to exchanges."""
import sys
from contextlib import closing
from itertools import islice

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer
from kafka.admin import NewTopic

if len(sys.argv) != 2:
    sys.exit(f"Usage: {sys.argv[0]} HOST:PORT")

# With a version, the client skips its probe, which gives up after two seconds.
CLIENT = {"bootstrap_servers": sys.argv[1], "api_version": (2, 5, 0)}
producer = KafkaProducer(**CLIENT, acks="all", retries=10, key_serializer=str.encode, value_serializer=str.encode)


def create_topic(name, settings=None):
    with closing(KafkaAdminClient(**CLIENT, api_version_auto_timeout_ms=30_000)) as admin:
        admin.create_topics([NewTopic(name, num_partitions=1, replication_factor=1, topic_configs=settings)])


def send(topic, key, value, headers=None):
    """Returns when the cluster has acknowledged the record."""
    encoded = [(name, str(text).encode()) for name, text in (headers or {}).items()]
    producer.send(topic, key=key, value=value, headers=encoded).get()


def receive(topic, group):
    """Never ends. Commits a message when the caller asks for the next one, so a crash loses none."""
    consumer = KafkaConsumer(
        topic,
        **CLIENT,
        group_id=group,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        key_deserializer=bytes.decode,
        value_deserializer=bytes.decode,
    )
    with closing(consumer):
        for message in consumer:
            yield message
            consumer.commit()


def show(topic, count):
    """Waits for the first messages of a topic, and prints them."""
    for message in islice(receive(topic, group=f"{topic}-printer"), count):
        print(f"{topic}: {message.key} {message.value}")
