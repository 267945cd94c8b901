using LogCluster.AmqpComparison.Wire;

namespace LogCluster.AmqpComparison.Running;

/// <summary>One life of a channel. It records its traffic, and keeps what a client must remember. Once closed, it sends nothing.</summary>
internal sealed class Channel(Run run, Client client, int number)
{
    public const string ReplyQueue = "amq.rabbitmq.reply-to";

    private readonly SortedSet<long> _unconfirmed = [];
    private long? _published;
    private long _lastTag;
    private Method? _request;
    private Method? _reply;
    private bool _isProbing;

    public Run Run => run;

    public Client Client => client;

    public bool IsOpen { get; set; } = true;

    public bool IsTransactional { get; private set; }

    public bool HasUsedGet { get; private set; }

    public bool IsConfirming => _published is not null;

    public Deliveries Deliveries { get; } = new();

    public List<Consumer> Consumers { get; } = [];

    private string Name => $"{client.Name}{number}";

    /// <summary>Sends a method, and waits for its reply if it has one.</summary>
    public void Send(string name, params object?[] values)
    {
        if (!IsOpen)
            return;
        var payload = Method.Encode(name, values);
        (_request, _reply) = (Method.Decode(payload), null);
        if (!_isProbing)
            run.Transcript.Sent(Name, _request);
        client.Connection.Write(Connection.MethodFrame, number, payload);
        if (_request.ExpectsReply)
            client.ReadUntil(() => _reply is not null || !IsOpen);
        else
            Remember(_request, _request);
    }

    /// <summary>Makes a call that is no part of the transcript. Returns the reply, or the close of the channel.</summary>
    public Method? Probe(string name, params object?[] values)
    {
        _isProbing = true;
        Send(name, values);
        _isProbing = false;
        return _reply;
    }

    public void SendFrame(byte type, byte[] payload)
    {
        run.Transcript.Sent(Name, $"frame of type {type} with {payload.Length} bytes: {Convert.ToHexString([.. payload.Take(20)])}");
        client.Connection.Write(type, number, payload);
    }

    public void Publish(string exchange, string key, Content content, bool mandatory = false, bool immediate = false)
    {
        if (!IsOpen)
            return;
        var payload = Method.Encode("basic.publish", exchange, key, mandatory, immediate);
        var method = Method.Decode(payload);
        content.AddTo(method);
        run.Transcript.Sent(Name, method);
        client.Connection.Write(Connection.MethodFrame, number, payload);
        client.Connection.Write(Connection.HeaderFrame, number, content.Header);
        foreach (var part in content.Body.Chunk(Connection.PayloadBytesMax))
            client.Connection.Write(Connection.BodyFrame, number, part);
        _published++;
        if (_published is { } tag)
            _unconfirmed.Add(tag);
    }

    /// <summary>Makes a round trip that changes nothing, and waits for all confirms.</summary>
    public void Synchronize()
    {
        Probe("channel.flow", true);
        client.ReadUntil(() => _unconfirmed.Count == 0 || !IsOpen);
    }

    public void Receive(Method method)
    {
        if (method["reply-to"].StartsWith($"{ReplyQueue}.", StringComparison.Ordinal))
            run.AddReplyAddress(method["correlation-id"], method["reply-to"]);
        switch (method.Name)
        {
            case "basic.ack" or "basic.nack":
                Confirm(method);
                break;
            case "basic.deliver":
                Deliver(method);
                break;
            case "basic.cancel":
                Consumers.RemoveAll(consumer => consumer.Tag == method["consumer"]);
                run.Transcript.Received(Name, method, method["consumer"]);
                break;
            case "basic.return":
                run.Transcript.Received(Name, IsConfirming && _unconfirmed.Count == 0 ? "a return after its confirm" : method);
                break;
            case "channel.close":
                client.Connection.Write(Connection.MethodFrame, number, Method.Encode("channel.close-ok"));
                (IsOpen, _reply) = (false, method);
                if (number != Client.ObserverNumber)
                    run.Transcript.Received(Name, method);
                break;
            default:
                _reply = method;
                if (_isProbing && method.Name == $"{_request!.Name}-ok")
                    break;
                Remember(_request!, method);
                run.Transcript.Received(Name, method);
                break;
        }
    }

    private void Remember(Method request, Method reply)
    {
        switch (request.Name)
        {
            case "queue.declare" when !request.Has("passive"):
                run.AddQueue(reply["queue"], client.Index);
                break;
            case "basic.consume":
                Consumers.Add(new(reply["consumer"], run.StepIndex, !request.Has("no-ack")));
                if (reply["consumer"].StartsWith("amq.ctag-", StringComparison.Ordinal))
                    run.Transcript.Alias(reply["consumer"], $"amq.ctag-{run.StepIndex}");
                break;
            case "basic.cancel":
                Consumers.RemoveAll(consumer => consumer.Tag == request["consumer"]);
                break;
            case "basic.get" when reply.HasContent:
                HasUsedGet = true;
                TakeTag(reply, new("", run.StepIndex, !request.Has("no-ack")));
                break;
            case "confirm.select":
                _published ??= 0;
                break;
            case "tx.select" when !IsTransactional:
            case "tx.commit":
                IsTransactional = true;
                Deliveries.Commit();
                break;
            case "tx.rollback":
                Deliveries.RollBack();
                break;
            case "channel.close":
                IsOpen = false;
                break;
        }
    }

    private void Deliver(Method method)
    {
        if (Consumers.Find(consumer => consumer.Tag == method["consumer"]) is { } known)
            TakeTag(method, known);
        else
            method.Values["unknown-consumer"] = "";
        run.Transcript.Received(Name, method, method["consumer"]);
    }

    /// <summary>A tag stays in the transcript only if it is not the next one.</summary>
    private void TakeTag(Method method, Consumer consumer)
    {
        _lastTag++;
        if (method["tag"] == $"{_lastTag}")
            method.Values.Remove("tag");
        if (consumer.Acknowledges)
            Deliveries.Add(run.StepIndex, consumer.Step, _lastTag);
    }

    /// <summary>A server may confirm in any order, and several publishes at once.</summary>
    private void Confirm(Method method)
    {
        var last = long.Parse($"0{method["tag"]}");
        foreach (var tag in _unconfirmed.Where(tag => method.Has("multiple") && tag < last).Append(last).ToList())
        {
            _unconfirmed.Remove(tag);
            run.Transcript.Received(Name, $"{method.Name} tag={tag}", $" {tag:d5}");
        }
    }
}

/// <param name="Step">The step that started it.</param>
internal sealed record Consumer(string Tag, int Step, bool Acknowledges);
