using System.Text;
using LogCluster.Amqp.Wire;
using LogCluster.AmqpComparison.Wire;
using LogCluster.Core.Waiting;

namespace LogCluster.Simulation.Amqp;

/// <summary>
/// A channel of an <see cref="AmqpClient"/>. <see cref="Method"/> lists the methods with their fields, and <see cref="Content"/> the
/// properties. When the channel has ended, all that waits for it throws <see cref="End"/>.
/// </summary>
internal sealed class AmqpChannel(AmqpClient client, int number)
{
    private readonly Queue<TaskCompletionSource<Method>> _calls = [];
    private readonly SortedDictionary<long, TaskCompletionSource<bool>> _unconfirmed = [];
    private TaskCompletionSource _pushed = new();
    private long _publishCount;

    public AmqpClient Client => client;

    /// <summary>Deliveries, returns, cancels and notices of blocking that have not been taken yet.</summary>
    public Queue<Method> Pushes { get; } = [];

    /// <summary>Null while the channel is open.</summary>
    public Exception? End { get; private set; }

    public void Send(string method, params object?[] values) =>
        client.Send(AmqpClient.Frame(FrameType.Method, number, Method.Encode(method, values)));

    public Task<Method> CallAsync(string method, params object?[] values)
    {
        if (End is null)
            Send(method, values);
        return ReplyAsync();
    }

    public Task<Method> ReplyAsync()
    {
        var reply = new TaskCompletionSource<Method>();
        _calls.Enqueue(reply);
        return End is null ? reply.Task : Task.FromException<Method>(End);
    }

    /// <summary>Returns the name of the queue, which is durable unless it is exclusive or deletes itself.</summary>
    public async Task<string> DeclareAsync(string queue, Table? arguments = null, bool exclusive = false, bool autoDelete = false) =>
        (await CallAsync("queue.declare", queue, false, !exclusive && !autoDelete, exclusive, autoDelete, false, arguments))["queue"];

    public Task DeclareExchangeAsync(string exchange, string type, Table? arguments = null) =>
        CallAsync("exchange.declare", exchange, type, false, true, false, false, false, arguments);

    public Task BindAsync(string queue, string exchange, string key = "", Table? arguments = null) =>
        CallAsync("queue.bind", queue, exchange, key, false, arguments);

    /// <summary>The messages that are ready.</summary>
    public async Task<long> CountAsync(string queue) => (await CallAsync("queue.declare", queue, true)).Number("messages");

    /// <summary>Sends at once. Completes with the confirm, and is false for a nack. The property "headers" is a table.</summary>
    public Task<bool> PublishAsync(string exchange, string key, string body, Table? properties = null, bool mandatory = false)
    {
        if (End is not null)
            return Task.FromException<bool>(End);
        var content = Content.Of(Encoding.UTF8.GetBytes(body), properties ?? []);
        Send("basic.publish", exchange, key, mandatory);
        client.Send(AmqpClient.Frame(FrameType.Header, number, content.Header));
        for (var (start, size) = (0, AmqpFraming.FrameBytesMax - AmqpFraming.OverheadBytes); start < content.Body.Length; start += size)
            client.Send(AmqpClient.Frame(FrameType.Body, number, content.Body[start..Math.Min(start + size, content.Body.Length)]));
        return (_unconfirmed[++_publishCount] = new()).Task;
    }

    /// <summary>Returns the tag of the consumer.</summary>
    public async Task<string> ConsumeAsync(
        string queue,
        int prefetch = 0,
        bool noAck = false,
        bool exclusive = false,
        Table? arguments = null
    )
    {
        await CallAsync("basic.qos", 0, prefetch);
        return (await CallAsync("basic.consume", queue, "", false, noAck, exclusive, false, arguments))["consumer"];
    }

    public async Task<Method?> GetAsync(string queue, bool noAck = false) =>
        await CallAsync("basic.get", queue, noAck) is { HasContent: true } message ? message : null;

    /// <summary>Takes all ready messages away, and returns their bodies.</summary>
    public async Task<List<string>> DrainAsync(string queue)
    {
        List<string> bodies = [];
        while (await GetAsync(queue, noAck: true) is { } message)
            bodies.Add(Encoding.UTF8.GetString(message.Content!.Body));
        return bodies;
    }

    /// <summary>Takes the next of <see cref="Pushes"/>, which must come within a minute.</summary>
    public async Task<Method> NextAsync() =>
        await NextAsync(TimeSpan.FromMinutes(1)) ?? throw new TimeoutException($"Channel {number} got nothing for a minute.");

    /// <summary>Null if nothing comes in this time.</summary>
    public async Task<Method?> NextAsync(TimeSpan timeout)
    {
        if (Pushes.Count == 0 && End is null)
            await (_pushed = new()).Task.CompletesWithinAsync(timeout, client.Time);
        return Pushes.TryDequeue(out var push) || End is null ? push : throw End;
    }

    public void Ack(Method delivery, bool multiple = false) => Send("basic.ack", delivery.Number("tag"), multiple);

    public void Reject(Method delivery, bool requeue) => Send("basic.reject", delivery.Number("tag"), requeue);

    public Task CloseAsync() => CallAsync("channel.close", 200);

    internal void Receive(Method method)
    {
        switch (method.Name)
        {
            case "channel.close" or "connection.close":
                Send($"{method.Name}-ok");
                Fail(new AmqpClosedException(method));
                break;
            case "basic.ack" or "basic.nack":
                Confirm(method);
                break;
            case "basic.deliver" or "basic.return" or "basic.cancel" or "connection.blocked" or "connection.unblocked":
                Pushes.Enqueue(method);
                _pushed.TrySetResult();
                break;
            case var _ when End is null:
                _calls.Dequeue().SetResult(method);
                break;
        }
    }

    internal void Fail(Exception reason)
    {
        End ??= reason;
        while (_calls.TryDequeue(out var call))
            call.SetException(End);
        foreach (var confirm in _unconfirmed.Values)
            confirm.TrySetException(End);
        _pushed.TrySetResult();
    }

    private void Confirm(Method method)
    {
        var last = method.Number("tag");
        List<long> tags = method.Has("multiple") ? [.. _unconfirmed.Keys.TakeWhile(tag => tag < last), last] : [last];
        foreach (var tag in tags)
        {
            if (!_unconfirmed.Remove(tag, out var confirm))
                throw new InvalidDataException($"No publish waits for {method}.");
            confirm.SetResult(method.Name == "basic.ack");
        }
    }
}
