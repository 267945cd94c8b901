// Runs the compat image in Testcontainers' Kafka module, in place of each vendor's image. Usage: dotnet run IMAGE
using Confluent.Kafka;
using Testcontainers.Kafka;

foreach (var vendor in Enum.GetValues<KafkaVendor>())
{
    await using var kafka = new KafkaBuilder(args[0]).WithVendor(vendor).Build();
    await kafka.StartAsync();

    var bootstrap = kafka.GetBootstrapAddress();
    using var producer = new ProducerBuilder<Null, string>(new ProducerConfig { BootstrapServers = bootstrap }).Build();
    await producer.ProduceAsync("greetings", new() { Value = $"Hello as {vendor}" });

    var config = new ConsumerConfig
    {
        BootstrapServers = bootstrap,
        GroupId = "test",
        AutoOffsetReset = AutoOffsetReset.Earliest,
    };
    using var consumer = new ConsumerBuilder<Null, string>(config).Build();
    consumer.Subscribe("greetings");
    Console.WriteLine(consumer.Consume().Message.Value);
    consumer.Close();
}
