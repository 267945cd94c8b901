// Runs our image in Testcontainers' RabbitMQ module. Usage: dotnet run IMAGE
using System.Text;
using RabbitMQ.Client;
using Testcontainers.RabbitMq;

await using var rabbit = new RabbitMqBuilder(args[0]).Build();
await rabbit.StartAsync();

await using var connection = await new ConnectionFactory { Uri = new(rabbit.GetConnectionString()) }.CreateConnectionAsync();
await using var channel = await connection.CreateChannelAsync(
    new(publisherConfirmationsEnabled: true, publisherConfirmationTrackingEnabled: true)
);
await channel.QueueDeclareAsync("greetings", durable: true, exclusive: false, autoDelete: false);
await channel.BasicPublishAsync("", "greetings", "Hello from AMQP"u8.ToArray());
var message = await channel.BasicGetAsync("greetings", autoAck: true);
Console.WriteLine(Encoding.UTF8.GetString(message!.Body.Span));
