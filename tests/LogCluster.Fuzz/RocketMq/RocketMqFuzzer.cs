using System.Buffers.Binary;
using System.Diagnostics;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using LogCluster.Fuzz.Nodes;

namespace LogCluster.Fuzz.RocketMq;

/// <summary>
/// Sends unusual requests and damaged frames of RocketMQ to a real node, on one connection for each seed. The node must respond or close
/// that connection, report no failure, continue to serve another connection, and finally have closed all others.
/// </summary>
internal sealed class RocketMqFuzzer(int port)
{
    private const int RequestsPerSeed = 30;

    private readonly FrameSource _source = new();
    private readonly SortedDictionary<int, int> _codes = [];

    /// <summary>Returns false after a finding.</summary>
    public static async Task<bool> RunAsync(FuzzOptions options)
    {
        var port = Ports.Free();
        using var node = (
            await FuzzedNode.StartAsync(1, options.Port ?? FuzzedNode.FreePorts(1), $"rocketmq.listeners=PLAINTEXT://127.0.0.1:{port}")
        )[0];
        var (fuzzer, seed) = (new RocketMqFuzzer(port), options.Seed);
        try
        {
            using var bystander = fuzzer.Connect();
            var fields = "e f g".Split(' ').ToDictionary(name => name, _ => "0");
            fields["b"] = "bystander";
            for (var clock = Stopwatch.StartNew(); clock.Elapsed.TotalSeconds < options.Seconds; )
            {
                fuzzer.Attack(new(unchecked(seed++)));
                if (
                    Call(bystander, RemotingFrames.Encode(310, id: 1, flags: 0, fields, [1], isBinary: false)) != 0
                    || await node.FailuresAsync() > 0
                )
                    throw new InvalidDataException("The node has reported a failure, or has rejected a valid send.");
            }

            if (
                !await Wait.IsReachedAsync(
                    async () => await node.MetricsAsync("logcluster_rocketmq_connections") is [1],
                    Wait.DefaultTimeout
                )
            )
                throw new InvalidDataException("The node retains closed connections.");
        }
        catch (Exception e) when (e is IOException or InvalidDataException or SocketException or HttpRequestException)
        {
            Console.WriteLine(string.Join('\n', node.Lines));
            Console.WriteLine($"FAULT with --protocol rocketmq --seed {options.Seed}, before seed {seed}: {e.Message}");
            return false;
        }

        Console.WriteLine(
            $"RocketMQ from seed {options.Seed}: {unchecked(seed - options.Seed)} connections; codes {string.Join(' ', fuzzer._codes)}"
        );
        return true;
    }

    /// <summary>Sends a frame, and returns the code of its response; -1 for a one-way request.</summary>
    private static int Call(TcpClient client, byte[] request)
    {
        var stream = client.GetStream();
        stream.Write(request);
        while (HeaderOf(request.AsSpan(sizeof(int))).Flags == 0)
        {
            var size = new byte[sizeof(int)];
            stream.ReadExactly(size);
            var frame = new byte[BinaryPrimitives.ReadInt32BigEndian(size)];
            stream.ReadExactly(frame);
            if (HeaderOf(frame) is (var code, Flags: 1))
                return code;
        }

        return -1;
    }

    private static (int Code, int Flags) HeaderOf(ReadOnlySpan<byte> frame)
    {
        if (frame[0] == 1)
            return (BinaryPrimitives.ReadInt16BigEndian(frame[4..]), BinaryPrimitives.ReadInt32BigEndian(frame[13..]));
        var json = JsonNode.Parse(frame.Slice(sizeof(int), BinaryPrimitives.ReadInt32BigEndian(frame)))!;
        return ((int)json["code"]!, (int)json["flag"]!);
    }

    private TcpClient Connect() => new("127.0.0.1", port) { NoDelay = true, ReceiveTimeout = (int)Wait.DefaultTimeout.TotalMilliseconds };

    private void Attack(Random random)
    {
        var frames = new RemotingFrames(random, _source);
        using var client = Connect();
        // A larger header would close the connection.
        foreach (var frame in Enumerable.Range(1, RequestsPerSeed).Select(frames.Next).Where(frame => frame.Length < 256 << 10))
        {
            var code = Call(client, frame);
            _codes[code] = _codes.GetValueOrDefault(code) + 1;
        }

        var damaged = _source.Mutate(frames.Next(id: 0), random);
        if (damaged.Length >= sizeof(int) && random.Next(4) > 0)
            BinaryPrimitives.WriteInt32BigEndian(damaged, damaged.Length - sizeof(int));
        try
        {
            client.Client.Send(damaged);
        }
        catch (SocketException)
        {
            // The node has closed the connection after the size field.
        }
    }
}
