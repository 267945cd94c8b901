// Writes a record, and reads it in a consumer group. Usage: dotnet run [HOST:PORT]
using Confluent.Kafka;

var bootstrap = args is [var given] ? given : "localhost:9092";
using var producer = new ProducerBuilder<Null, string>(new ProducerConfig { BootstrapServers = bootstrap }).Build();
await producer.ProduceAsync("hello-csharp", new() { Value = "Hello from C#" });

var config = new ConsumerConfig
{
    BootstrapServers = bootstrap,
    GroupId = "hello-csharp",
    AutoOffsetReset = AutoOffsetReset.Earliest,
};
using var consumer = new ConsumerBuilder<Null, string>(config).Build();
consumer.Subscribe("hello-csharp");
Console.WriteLine(consumer.Consume().Message.Value);
consumer.Close();
