"""Makes a new producer for each of 25 records (pip install kafka-python). Arguments: SERVER TOPIC."""

import sys
import time

from kafka import KafkaProducer

server, topic = sys.argv[1:]
for order in range(25):
    producer = KafkaProducer(bootstrap_servers=server)
    print("wrote offset", producer.send(topic, b'{"order":%d}' % order).get(10).offset)
    producer.close()
    time.sleep(0.2)
