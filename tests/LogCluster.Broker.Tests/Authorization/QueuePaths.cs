using System.Diagnostics;
using System.Text;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Queues;
using LogCluster.Amqp.Management;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.RocketMq;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Protocol.Rpc;
using LogCluster.Records;
using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Broker.Tests.Authorization.QueueOperation;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Authorization;

/// <summary>
/// Attempts an operation on a resource of the virtual host bank, as one user. Each path must list every operation, with null for those
/// that it does not offer.
/// </summary>
/// <param name="storage">The topic of the resource, and the offset of its last message.</param>
internal sealed class QueuePaths(TestBroker broker, string user, string name, (string Topic, Uuid Id, long Offset) storage)
{
    public const string Host = "bank";

    /// <summary>The body of each published message.</summary>
    public const string Forged = "forged";

    private readonly StringBuilder _seen = new();

    /// <summary>The names and messages that the node has revealed.</summary>
    public string Seen => _seen.ToString();

    /// <summary>The last error, for the report of a failure.</summary>
    public string Error { get; private set; } = "";

    /// <summary>Returns false if the path does not offer the operation.</summary>
    public async Task<bool> TryAsync(QueuePath path, QueueOperation operation)
    {
        var attempt = path switch
        {
            QueuePath.Amqp => With(OverAmqp(operation), () => broker.OpenAmqpAsync(new(user, "p", Host)), channel => channel.Client),
            QueuePath.Amqp10 => With(OverAmqp10(operation), () => broker.OpenAmqp10Async(new(user, "p", Host)), client => client),
            QueuePath.ManagementPort => OverHttpAsync(HttpCallOf(operation)),
            QueuePath.InternalRpc => With(OverRpc(operation), ConnectAsync, connection => connection),
            QueuePath.Tools => With(OverTools(operation), () => Task.FromResult(broker.OpenAdmin(user)), admin => admin),
            QueuePath.Kafka => With(OverKafka(operation), ConnectAsync, connection => connection),
            QueuePath.RocketMq => With(OverRocketMq(operation), () => broker.OpenRocketMqAsync(user, user), client => client),
            _ => throw Unlisted(path),
        };
        try
        {
            await (attempt ?? Task.CompletedTask);
        }
        catch (Exception e) when (e is AmqpClosedException or Amqp10ClosedException or AdminException)
        {
            Error = e.Message;
        }

        return attempt is not null;
    }

    private static UnreachableException Unlisted(Enum value) => new($"Add {value} to each switch of {nameof(QueuePaths)}.");

    private static Task? With<T>(Func<T, Task>? attempt, Func<Task<T>> open, Func<T, IDisposable> connectionOf)
    {
#pragma warning disable MA0022 // Null means that this path lacks the operation.
        return attempt is null ? null : RunAsync();
#pragma warning restore MA0022

        async Task RunAsync()
        {
            var client = await open();
            using (connectionOf(client))
                await attempt(client);
        }
    }

    private Func<AmqpChannel, Task>? OverAmqp(QueueOperation operation) =>
        operation switch
        {
            Declare => channel => channel.DeclareAsync(name),
            Bind => channel => channel.BindAsync(name, "amq.fanout"),
            Publish => channel => channel.PublishAsync("", name, Forged),
            Consume => async channel => _seen.AppendJoin(' ', await channel.DrainAsync(name)),
            Purge => channel => channel.CallAsync("queue.purge", name),
            Delete => channel => channel.CallAsync("queue.delete", name),
            DeleteExchange => channel => channel.CallAsync("exchange.delete", name),
            List or Peek or Park => null,
            _ => throw Unlisted(operation),
        };

    private Func<Amqp10Client, Task>? OverAmqp10(QueueOperation operation) =>
        operation switch
        {
            Declare => client => ManageAsync(client, "PUT", $"/queues/{name}"),
            Bind => client => ManageAsync(client, "POST", "/bindings", new() { ["source"] = "amq.fanout", ["destination_queue"] = name }),
            Publish => async client => await (await client.SenderAsync($"/queues/{name}")).SendAsync(Forged),
            Consume or Peek => async client =>
                _seen.AppendJoin(
                    ' ',
                    await (await client.AttachAsync(JmsSource($"/queues/{name}", copies: operation == Peek))).TakeAsync()
                ),
            Purge => client => ManageAsync(client, "DELETE", $"/queues/{name}/messages"),
            Delete => client => ManageAsync(client, "DELETE", $"/queues/{name}"),
            DeleteExchange => client => ManageAsync(client, "DELETE", $"/exchanges/{name}"),
            List or Park => null,
            _ => throw Unlisted(operation),
        };

    private HttpCall HttpCallOf(QueueOperation operation)
    {
        var queue = $"queues/{Host}/{name}";
        var (method, target, body) = operation switch
        {
            List => ("GET", "queue-names", ""),
            Declare => ("PUT", queue, """{"durable":true}"""),
            Bind => ("POST", $"bindings/{Host}/e/amq.fanout/q/{name}", "{}"),
            Publish => (
                "POST",
                $"exchanges/{Host}/amq.default/publish",
                $$"""{"routing_key":"{{name}}","payload":"{{Forged}}","payload_encoding":"string"}"""
            ),
            Consume => ("POST", $"{queue}/get", """{"count":9,"ackmode":"ack_requeue_false","encoding":"auto"}"""),
            Peek => ("POST", $"{queue}/get", """{"count":9,"ackmode":"ack_requeue_true","encoding":"auto"}"""),
            Park => ("POST", $"{queue}/skip", $$"""{"offset":{{storage.Offset}},"target":"parked"}"""),
            Purge => ("DELETE", $"{queue}/contents", ""),
            Delete => ("DELETE", queue, ""),
            DeleteExchange => ("DELETE", $"exchanges/{Host}/{name}", ""),
            _ => throw Unlisted(operation),
        };
        return new()
        {
            Method = method,
            Target = target,
            Body = Encoding.UTF8.GetBytes(body),
        };
    }

    private Task OverHttpAsync(HttpCall call)
    {
        var request = new ManagementRequest(new(Principal.User(user), "10.0.0.1"), call.Method, call.Target)
        {
            ReadBodyAsync = () => Task.FromResult(call.Body),
        };
        return broker.Machine.Run(async () => See((await broker.Node.ManageAmqpAsync(request)).Body));
    }

    private Func<TestConnection, Task> OverRpc(QueueOperation operation) =>
        async connection =>
        {
            var rpc = new TestRpc(connection);
            if (operation != Peek)
                See(
                    (await rpc.CallAsync(operation == List ? RpcCalls.ReadAmqp : RpcCalls.ChangeAmqp, HttpCallOf(operation))).Response!.Body
                );
            else if ((await rpc.CallAsync(RpcCalls.PeekQueue, new() { Topic = storage.Topic })).Response is { UsesFetch: false } peeked)
                See(peeked.Batches);
            else
                await OverKafka(Peek)!(connection);
        };

    private Func<AdminClient, Task>? OverTools(QueueOperation operation)
    {
        return operation switch
        {
            List => async admin => _seen.AppendJoin(' ', (await new QueueSurvey(admin, default).ListAsync()).Select(queue => queue.Name)),
            Declare => async admin =>
            {
                var creation = new QueueCreation(admin, new(name, Host, Topic: null, new Dictionary<string, string>(), []));
                await creation.ApplyAsync(await creation.PlanAsync());
            },
            Publish => async admin =>
            {
                using var publisher = new QueuePublisher(admin, await FindAsync(admin), []);
                await publisher.PublishAsync(Encoding.UTF8.GetBytes(Forged));
            },
            Peek => async admin =>
            {
                await foreach (
                    var record in (await OpenMessages.FindAsync(admin, (await FindAsync(admin)).RequireGroup())).ReadAsync(default)
                )
                    See(record.Value);
            },
            Park => async admin =>
            {
                var skip = new MessageSkip(admin, storage.Topic, new(storage.Topic, 0), $"{Host}.parked-queue", discards: false);
                await (await skip.PlanAsync(offset: null, default)).ApplyAsync();
            },
            Purge => async admin =>
            {
                var purge = new QueueEmptying(admin, await FindAsync(admin), target: null);
                await purge.ApplyAsync(await purge.PlanAsync(), default);
            },
            Delete => async admin => await new QueueDeletion(admin, await FindAsync(admin)).ApplyAsync(),
            // For bindings and exchanges, the tools send only the call of the InternalRpc path.
            Consume or Bind or DeleteExchange => null,
            _ => throw Unlisted(operation),
        };

        Task<QueueInfo> FindAsync(AdminClient admin) => new QueueSurvey(admin, default).RequireAsync(name, Host);
    }

    private Func<TestConnection, Task>? OverKafka(QueueOperation operation) =>
        operation switch
        {
            Publish => async connection =>
            {
                using var batch = new RecordBatchBuilder();
                await connection.ProduceAsync(storage.Topic, TextRecord.Write(batch, 0, [new("k", Forged)]));
            },
            Consume => ShareFetchAsync,
            Peek => async connection =>
                See((await connection.CallAsync(Requests.Fetch(12, storage.Topic, default, 0), 12)).Only().Records.Memory),
            Delete or DeleteExchange => connection =>
                connection.CallAsync(new DeleteTopicsRequest { TopicNames = [storage.Topic], TimeoutMs = 5_000 }, 5),
            // DeleteRecords removes no ready message of a queue, for any user.
            List or Declare or Bind or Park or Purge => null,
            _ => throw Unlisted(operation),
        };

    private Func<RocketMqClient, Task>? OverRocketMq(QueueOperation operation)
    {
        var topic = storage.Topic.Replace('.', '%');
        return operation switch
        {
            List => async client => See((await client.CallAsync(RequestCode.ListTopics, "").ExpectAsync()).Body),
            Publish => client => DenyAsync(client.CallAsync(RocketMqClient.SendOf(topic, Forged))),
            Consume or Peek => client => DenyAsync(client.PullAsync($"{Host}%readers", topic, 0)),
            Park => client =>
                DenyAsync(client.CallAsync(RequestCode.SendBack, $"group={Host}%readers originTopic={topic} offset={storage.Offset}")),
            Delete or DeleteExchange => client => DenyAsync(client.CallAsync(RequestCode.DeleteTopic, $"topic={topic}")),
            Declare or Bind or Purge => null,
            _ => throw Unlisted(operation),
        };

        static Task DenyAsync(Task<Command> call) => call.ExpectAsync(ResponseCode.NoPermission);
    }

    private async Task ShareFetchAsync(TestConnection connection)
    {
        var request = new ShareFetchRequest
        {
            GroupId = storage.Topic,
            MemberId = user,
            MaxWaitMs = 500,
            MinBytes = 1,
            MaxRecords = 9,
            BatchSize = 9,
            Topics = [new() { TopicId = storage.Id, Partitions = [new()] }],
        };
        foreach (var topic in (await connection.CallAsync(request, 1)).Responses)
            See(topic.Partitions[0].Records.Memory);
    }

    private static async Task ManageAsync(Amqp10Client client, string method, string path, Table? body = null)
    {
        var requests = await client.AttachAsync(Composite(Descriptor.Target, "/management"), name: "pair");
        var responses = await client.AttachAsync(Composite(Descriptor.Source, "/management"), name: "pair");
        await requests.SendAsync([
            .. Composite(Descriptor.Properties, path, null, path, method).Encoded.Span,
            .. Described(Descriptor.AmqpValue, body).Encoded.Span,
        ]);
        responses.Grant(1);
        await responses.NextAsync();
    }

    private async Task<TestConnection> ConnectAsync()
    {
        var connection = await broker.ConnectAsync();
        await connection.LogInAsync(user);
        return connection;
    }

    private void See(ReadOnlyMemory<byte> bytes) => _seen.Append(Encoding.Latin1.GetString(bytes.Span));
}

/// <summary>The ways in which a user reaches a queue.</summary>
public enum QueuePath
{
    Amqp,
    Amqp10,
    ManagementPort,
    InternalRpc,

    /// <summary>The admin library, through which logctl and the console do everything.</summary>
    Tools,
    Kafka,

    /// <summary>Denied to every user, because RocketMQ clients would bypass the queue's acknowledgements.</summary>
    RocketMq,
}

internal enum QueueOperation
{
    List,
    Declare,
    Bind,
    Publish,
    Consume,
    Peek,

    /// <summary>Skips a message into another queue.</summary>
    Park,
    Purge,
    Delete,
    DeleteExchange,
}
