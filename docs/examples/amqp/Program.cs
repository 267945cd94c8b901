using Patterns;
using RabbitMQ.Client;

if (args is ["amqp10", var url])
{
    await HelloAmqp10.RunAsync(url);
    return 0;
}

var patterns = new Dictionary<string, Func<IConnection, Task>>(StringComparer.Ordinal)
{
    ["hello"] = Hello.RunAsync,
    ["work_queue"] = WorkQueue.RunAsync,
    ["publish_subscribe"] = PublishSubscribe.RunAsync,
    ["routing"] = Routing.RunAsync,
    ["topics"] = Topics.RunAsync,
    ["request_reply"] = RequestReply.RunAsync,
};
if (args is not [var name, var address] || !patterns.TryGetValue(name, out var pattern))
{
    await Console.Error.WriteLineAsync($"Usage: Patterns {string.Join('|', patterns.Keys)}|amqp10 amqp://HOST:PORT");
    return 2;
}

await using var connection = await new ConnectionFactory { Uri = new(address) }.CreateConnectionAsync();
await pattern(connection);
return 0;
