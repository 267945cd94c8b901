using Amqp;
using Amqp.Framing;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Clients;

/// <summary>An AMQPNetLite connection that sends numbers to one queue, or receives them. Used by one task.</summary>
internal sealed class Amqp10Queue(Session session, string queue) : IDisposable
{
    private readonly List<Message> _received = [];

    public bool IsOpen => !session.IsClosed;

    private SenderLink Sender => field ??= new(session, "sender", $"/queues/{queue}");

    private ReceiverLink Receiver => field ??= new(session, "receiver", $"/queues/{queue}");

    /// <param name="node">Counts from 0, and wraps around.</param>
    public static async Task<Amqp10Queue> OpenAsync(int node, string queue)
    {
        var address = new Address($"amqp://{Network.AddressOf((node % Cluster.Size) + 1)}:{Node.AmqpPort}");
        return new(new(await Connection.Factory.CreateAsync(address)), queue);
    }

    /// <summary>Completes when the message is accepted.</summary>
    public Task SendAsync(int number) => Sender.SendAsync(new() { BodySection = new Data { Binary = BitConverter.GetBytes(number) } });

    public AmqpDelivery? Poll()
    {
        if (Receiver.Receive(TimeSpan.Zero) is not { } message)
            return null;
        _received.Add(message);
        return new(queue, _received.Count - 1, !message.Header.FirstAcquirer, BitConverter.ToInt32((byte[])message.Body));
    }

    public void Settle(AmqpDelivery delivery, bool rejects) =>
        Receiver.Complete(_received[(int)delivery.Tag], rejects ? new Rejected() : new Accepted());

    /// <summary>Completes when the node has stored the settlements.</summary>
    public async Task DetachAsync()
    {
        await Receiver.CloseAsync(Wait.LongTimeout);
        if (!IsOpen || Receiver.Error is not null)
            throw new IOException("The connection ended before the node confirmed the detach.");
    }

    public void Dispose()
    {
        if (!session.Connection.IsClosed)
            session.Connection.Close(TimeSpan.Zero);
    }
}
