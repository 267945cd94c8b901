using LogCluster.Amqp.Wire;
using LogCluster.Core.Buffers;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Runtime;

namespace LogCluster.Amqp.Connections;

/// <summary>AMQP 0-9-1 for the listeners of a node.</summary>
/// <param name="openFrontend">Called for each client that has logged in. Null if the node cannot serve it now.</param>
internal sealed class AmqpProtocol(AmqpContext node, Func<Task<QueueFrontend?>> openFrontend) : ISessionProtocol
{
    public Framing Framing { get; } = new AmqpFraming();

    /// <summary>Allows any protocol header and connection.start-ok. A throttled client also sends tune-ok and open.</summary>
    public bool PrecedesLogin(PooledBuffer frame) =>
        frame.Span
            is [not (byte)FrameType.Body, _, _, _, _, _, _, _]
                or [(byte)FrameType.Method, 0, 0, _, _, _, _, 0, 10, 0, 11 or 31 or 40, ..];

    public IFrameSession Open(Connection connection) => new Receiver(connection, node, RequireFrontendAsync);

    private async Task<QueueFrontend> RequireFrontendAsync() =>
        await openFrontend() ?? throw new IOException("The node cannot serve AMQP now.");

    private sealed class Receiver(Connection connection, AmqpContext node, Func<Task<QueueFrontend>> openFrontend) : IFrameSession
    {
        private readonly Handshake _handshake = new(connection, node, openFrontend);
        private readonly ITimer _deadline = node.Time.CreateTimer(
            _ => connection.Dispose(),
            null,
            node.Config.LoginTimeout,
            Timeout.InfiniteTimeSpan
        );
        private AmqpConnection? _open;

        /// <summary>After a bad frame the others may be cut at the wrong places, so they are dropped.</summary>
        private bool _isBroken;

        public async ValueTask ReceiveAsync(ReadOnlyMemory<byte> frame)
        {
            try
            {
                if (_open is null)
                    await ShakeHandsAsync(frame);
                else if (_isBroken)
                    await Task.Yield();
                else
                    await _open.Reader.ReadAsync(frame);
            }
            catch (AmqpException e) when (_open is not null)
            {
                _isBroken = true;
                _open.Reader.Clear();
                _open.PostClose(e);
            }
        }

        public void OnEnded()
        {
            _deadline.Dispose();
            _open?.Reader.Clear();
            _open?.PostDisconnected();
        }

        private async Task ShakeHandsAsync(ReadOnlyMemory<byte> frame)
        {
            if (await _handshake.ReadAsync(frame) is not { } terms)
                return;
            _deadline.Change(Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
            _open = new(await openFrontend(), connection, terms);
            await _open.PostOpenAsync();
        }
    }
}
