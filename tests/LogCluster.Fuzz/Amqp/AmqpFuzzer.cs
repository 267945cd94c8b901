using System.Diagnostics;
using System.Net.Sockets;
using LogCluster.AmqpComparison.Wire;
using LogCluster.Fuzz.Nodes;

namespace LogCluster.Fuzz.Amqp;

/// <summary>
/// Sends odd methods and damaged frames of AMQP to a real node, on one connection for each seed. The node must respond to each, report no
/// failure of its own, continue serving another connection, and in the end have forgotten them all.
/// </summary>
internal sealed class AmqpFuzzer(int port)
{
    private const int ChannelCount = 4;
    private const int SeedsPerCheck = 20;
    private const int InternalError = 541;

    private readonly FrameSource _source = new();
    private readonly SortedDictionary<long, int> _refusals = [];

    /// <summary>False after a finding.</summary>
    public static async Task<bool> RunAsync(FuzzOptions options)
    {
        var port = Ports.Free();
        var firstPort = options.Port ?? FuzzedNode.FreePorts(1);
        using var node = (await FuzzedNode.StartAsync(1, firstPort, $"amqp.listeners=PLAINTEXT://127.0.0.1:{port}"))[0];
        var (fuzzer, seed) = (new AmqpFuzzer(port), options.Seed);
        try
        {
            using var bystander = new Connection(port);
            for (var clock = Stopwatch.StartNew(); clock.Elapsed.TotalSeconds < options.Seconds; )
            {
                for (var i = 0; i < SeedsPerCheck; i++)
                    fuzzer.Attack(new(unchecked(seed++)));
                CheckService(bystander);
                if (await node.FailuresAsync() > 0)
                    throw new InvalidDataException("The node has reported a failure.");
            }

            if (!await Wait.IsReachedAsync(async () => await node.MetricsAsync("logcluster_amqp_connections") is [1], Wait.DefaultTimeout))
                throw new InvalidDataException("The node keeps connections that have ended.");
        }
        catch (Exception e) when (e is IOException or InvalidDataException or SocketException or HttpRequestException)
        {
            Console.WriteLine(string.Join('\n', node.Lines));
            Console.WriteLine($"FAULT with --protocol amqp --seed {options.Seed}, before seed {seed}: {e.Message}");
            return false;
        }

        Console.WriteLine(
            $"AMQP from seed {options.Seed}: {unchecked(seed - options.Seed)} connections; codes {string.Join(' ', fuzzer._refusals)}"
        );
        return true;
    }

    private static void CheckService(Connection connection)
    {
        Call("channel.open");
        Call("queue.declare", "bystander", false, true);
        connection.Write(Connection.MethodFrame, 1, Method.Encode("basic.publish", "", "bystander"));
        connection.Write(Connection.HeaderFrame, 1, Content.Of([], []).Header);
        Call("basic.get", "bystander", true);
        Call("channel.close");

        void Call(string name, params object[] values)
        {
            connection.Write(Connection.MethodFrame, 1, Method.Encode(name, values));
            if (connection.Read().Method is var reply && reply.Name != $"{name}-ok")
                throw new InvalidDataException($"A well-behaved client got {reply} for {name}.");
        }
    }

    private void Attack(Random random)
    {
        if (random.Next(4) == 0)
        {
            SendDamagedStream(random);
            return;
        }

        using var connection = new Connection(port);
        for (var channel = 1; channel <= ChannelCount; channel++)
        {
            foreach (var (type, payload) in new AmqpFrames(random).OfChannel())
                connection.Write(type, channel, random.Next(40) == 0 ? _source.Mutate(payload, random) : payload);
            if (!TryClose(connection, channel))
                return;
        }
    }

    /// <summary>False if the connection has ended instead.</summary>
    private bool TryClose(Connection connection, int channel)
    {
        connection.Write(Connection.MethodFrame, channel, Method.Encode("channel.close"));
        while (true)
        {
            var (_, method) = connection.Read();
            if (method.Number("code") is > 0 and var code)
                _refusals[code] =
                    code == InternalError ? throw new InvalidDataException($"{method}") : _refusals.GetValueOrDefault(code) + 1;
            if (method.Name is "channel.close-ok" or "connection.close" or "connection.close-ok")
                return method.Name == "channel.close-ok";
        }
    }

    /// <summary>Here the damage also hits the handshake, and the types, channels and sizes of frames.</summary>
    private void SendDamagedStream(Random random)
    {
        var frames = new AmqpFrames(random);
        List<byte[]> pieces =
        [
            [.. "AMQP"u8, 0, 0, 9, 1],
            .. frames.OfHandshake().Select(frame => Fields.Frame(frame.Type, 0, frame.Payload)),
            .. frames.OfChannel().Select(frame => Fields.Frame(frame.Type, 1, frame.Payload)),
        ];
        var damaged = random.Next(pieces.Count);
        pieces[damaged] = _source.Mutate(pieces[damaged], random);
        using var client = new TcpClient("127.0.0.1", port) { ReceiveTimeout = (int)Wait.DefaultTimeout.TotalMilliseconds };
        try
        {
            client.Client.Send(pieces.SelectMany(piece => piece).ToArray());
            client.Client.Shutdown(SocketShutdown.Send);
            for (var buffer = new byte[4_096]; client.Client.Receive(buffer) > 0; )
            {
                // Only the end counts.
            }
        }
        catch (SocketException e) when (e.SocketErrorCode != SocketError.TimedOut)
        {
            // The node has closed the socket before it had read all.
        }
    }
}
