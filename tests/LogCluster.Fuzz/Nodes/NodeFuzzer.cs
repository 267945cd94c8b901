using System.Collections;
using System.Collections.Concurrent;
using System.Diagnostics;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Fuzz.Nodes;

/// <summary>
/// Sends valid but odd requests to real nodes, through client and controller listeners, on connections that break anywhere. Meanwhile it
/// checks that the nodes run, report no failure, stay within their memory limit, and serve a well-behaved client.
/// </summary>
internal sealed class NodeFuzzer(IReadOnlyList<FuzzedNode> nodes, int seed) : IDisposable
{
    /// <summary>The fuzzer checks for failures after so many requests. A finding lists them.</summary>
    private const int RequestsPerCheck = 20;

    private const int ChecksPerClientRun = 25;
    private const int ConnectionsMax = 6;
    private const int PendingMax = 8;
    private const int RequestsPerInternalCall = 4;

    /// <summary>Far more than requests may hold at once, and far less than a leak reaches.</summary>
    private const long ResidentBytesMax = 1_500_000_000;

    private static readonly string[] Makers = ["CreateTopics", "JoinGroup", "SyncGroup", "Produce", "Heartbeat"];

    private readonly Random _random = new(seed);
    private readonly Vocabulary _vocabulary = new();
    private readonly TcpNetwork _network = new(new TcpNetworkOptions());
    private readonly List<(FuzzedConnection Connection, bool IsController)> _connections = [];
    private readonly List<string> _recent = [];
    private readonly long[] _failures = new long[nodes.Count];
    private IReadOnlyList<ApiInfo> _clientApis = [];
    private IReadOnlyList<ApiInfo> _controllerApis = [];
    private Queue<RpcCall> _clientCalls = [];
    private Queue<RpcCall> _controllerCalls = [];
    private RequestMaker? _maker;

    public SuccessTally Tally { get; } = new();

    public long Requests { get; private set; }

    /// <summary>Null if the time is over without a finding.</summary>
    public async Task<string?> RunAsync(TimeSpan time)
    {
        _maker = new RequestMaker(_random, _vocabulary);
        (_clientApis, _controllerApis) = (await OfferedAsync(nodes[0].Clients), await OfferedAsync(nodes[0].Controllers));
        (_clientCalls, _controllerCalls) = (await ServedAsync(nodes[0].Clients), await ServedAsync(nodes[0].Controllers));
        if (RequestMaker.Calls.Except([.. _clientCalls, .. _controllerCalls]).FirstOrDefault() is { } unreached)
            return $"No listener serves the internal call {unreached.Name}; enable its feature on the fuzzed nodes";
        var clock = Stopwatch.StartNew();
        var polite = nodes.Select(node => new WellBehavedClient(_network, node.Clients)).ToList();
        for (long look = 0; clock.Elapsed < time; look++)
        {
            if (look % ChecksPerClientRun == 0 && await polite[_random.Next(polite.Count)].TryAsync() is { } unserved)
                return await FindingAsync($"A well-behaved client is not served: {unserved}");
            _recent.Clear();
            for (var i = 0; i < RequestsPerCheck; i++)
            {
                if (await StepAsync() is { } fault)
                    return await FindingAsync(fault);
            }

            if (await LookAsync() is { } finding)
                return await FindingAsync(finding);
        }

        return null;
    }

    private async Task<IReadOnlyList<ApiInfo>> OfferedAsync(PeerAddress listener)
    {
        using var client = await BrokerClient.ConnectAsync(_network, listener, "fuzz", TimeProvider.System, Wait.LongTimeout);
        using var answer = await client.SendAsync(
            new ApiVersionsRequest { ClientSoftwareName = "fuzz", ClientSoftwareVersion = "1" },
            version: 4,
            Wait.LongTimeout
        );
        return [.. answer.Body.ApiKeys.Select(api => ApiVersions.Get((ApiKey)api.ApiKey))];
    }

    /// <summary>Returns the internal calls of a listener. It responds to those with an error if their body is missing.</summary>
    private async Task<Queue<RpcCall>> ServedAsync(PeerAddress listener)
    {
        using var client = await BrokerClient.ConnectAsync(_network, listener, "fuzz", TimeProvider.System, Wait.LongTimeout);
        var served = new Queue<RpcCall>();
        foreach (var call in RequestMaker.Calls)
        {
            var probe = new DescribeClusterRequest { Rpc = VersionPrefix.Encode(new RpcEnvelope { Call = call.Id }) };
            using var response = await client.SendAsync(probe, version: 0, Wait.LongTimeout);
            if (!response.Body.Rpc.IsEmpty)
                served.Enqueue(call);
        }

        return served;
    }

    /// <summary>Chooses the internal calls in rotation, so that a short run reaches all of them.</summary>
    private RpcCall NextCall(bool isController)
    {
        var calls = isController ? _controllerCalls : _clientCalls;
        calls.Enqueue(calls.Peek());
        return calls.Dequeue();
    }

    private async Task<string?> LookAsync()
    {
        for (var i = 0; i < nodes.Count; i++)
        {
            if (nodes[i].HasEnded)
                return $"Node {i + 1} exited";
            if (nodes[i].ResidentBytes() is var resident and > ResidentBytesMax)
                return $"Node {i + 1} holds {resident / 1_000_000} MB";
            try
            {
                if (await nodes[i].FailuresAsync() is var failures && failures > _failures[i])
                    return $"Node {i + 1} reported {failures - _failures[i]} failures";
            }
            catch (HttpRequestException e)
            {
                return $"Node {i + 1} does not serve its metrics: {e.Message}";
            }
        }

        return null;
    }

    private async Task<string?> StepAsync()
    {
        var (connection, isController) = await ConnectionAsync();
        var offered = isController ? _controllerApis : _clientApis;
        var call = _random.Next(RequestsPerInternalCall) == 0 ? NextCall(isController) : null;
        var api = call is null ? Choose(offered) : ApiVersions.Get(ApiKey.DescribeCluster);
        var version = (short)_random.Next(api.LowestVersion, api.HighestStableVersion + 1);
        var request = call is null ? _maker!.Make(api, version) : _maker!.Make(call);
        var clientId = _random.Next(20) == 0 ? BoundaryValues.Text(_random) : "fuzz";
        var bytes = FuzzedConnection.Encode(api, version, request, clientId, 1);
        _recent.Add(
            $"{(isController ? "controller" : "client")} {call?.Name ?? api.Name} {version} ({bytes.Length} bytes) "
                + $"{Convert.ToHexStringLower(bytes.AsSpan(0, Math.Min(bytes.Length, 600)))}"
        );
        Requests++;
        try
        {
            if (_random.Next(40) == 0)
                await BreakOffAsync(isController, bytes);
            else
                await connection.SendAsync(api, version, request, clientId);
            // Most responses arrive at once, and the next request may use their values.
            for (var i = 0; i < 3 && connection.Pending > 0 && !connection.Receiving.IsCompleted; i++)
                await RealTime.PassAsync(1);
        }
        catch (IOException)
        {
            // The node may close a connection.
        }

        return connection.Receiving.IsCompletedSuccessfully ? await connection.Receiving : null;
    }

    /// <summary>Chooses any API, but prefers those that create to those that delete, so that later requests find something.</summary>
    private ApiInfo Choose(IReadOnlyList<ApiInfo> offered)
    {
        while (true)
        {
            var api = offered[_random.Next(offered.Count)];
            if (Makers.Contains(api.Name) || _random.Next(api.Name.StartsWith("Delete", StringComparison.Ordinal) ? 10 : 3) == 0)
                return api;
        }
    }

    private async Task<(FuzzedConnection Connection, bool IsController)> ConnectionAsync()
    {
        var at = _random.Next(ConnectionsMax);
        if (at < _connections.Count)
        {
            var known = _connections[at];
            if (!known.Connection.Receiving.IsCompleted && known.Connection.Pending < PendingMax && _random.Next(100) > 0)
                return known;
            known.Connection.Dispose();
            _connections.RemoveAt(at);
        }

        var isController = _random.Next(4) == 0;
        var node = nodes[_random.Next(nodes.Count)];
        var opened = (
            await FuzzedConnection.ConnectAsync(_network, isController ? node.Controllers : node.Clients, _vocabulary, Tally),
            isController
        );
        _connections.Add(opened);
        return opened;
    }

    /// <summary>Sends a part of a frame and disconnects.</summary>
    private async Task BreakOffAsync(bool isController, byte[] bytes)
    {
        var node = nodes[_random.Next(nodes.Count)];
        var address = isController ? node.Controllers : node.Clients;
        using var client = new System.Net.Sockets.TcpClient();
        await client.ConnectAsync(address.Host, address.Port);
        var frame = new byte[sizeof(int) + bytes.Length];
        System.Buffers.Binary.BinaryPrimitives.WriteInt32BigEndian(frame, bytes.Length);
        bytes.CopyTo(frame, sizeof(int));
        client.LingerState = new System.Net.Sockets.LingerOption(enable: _random.Next(2) == 0, seconds: 0);
        await client.GetStream().WriteAsync(frame.AsMemory(0, _random.Next(frame.Length + 1)));
    }

    private async Task<string> FindingAsync(string what)
    {
        // The log line with the reason may take a moment.
        await RealTime.PassAsync(TimeSpan.FromMilliseconds(500));
        return $"{what}\nseed {seed}, after {Requests} requests; the last ones:\n  {string.Join("\n  ", _recent)}\nthe nodes' last "
            + $"lines:\n  {string.Join("\n  ", nodes.SelectMany(node => node.Lines.TakeLast(60)))}";
    }

    public void Dispose()
    {
        foreach (var (connection, _) in _connections)
            connection.Dispose();
    }
}

/// <summary>
/// Fuzzes nodes until the time is over. After a finding it continues with new nodes and the next seed, so that one run shows all findings.
/// </summary>
internal static class NodeRuns
{
    /// <summary>Returns the number of findings.</summary>
    public static async Task<int> RunAsync(FuzzOptions options)
    {
        var clock = Stopwatch.StartNew();
        var time = TimeSpan.FromSeconds(options.Seconds);
        var (findings, requests) = (0, 0L);
        for (var seed = options.Seed; clock.Elapsed < time; seed = unchecked(seed + 1))
        {
            // On a busy machine the start alone could use up a short run.
            clock.Stop();
            var nodes = await FuzzedNode.StartAsync(
                options.Nodes,
                options.Port ?? FuzzedNode.FreePorts(options.Nodes),
                "amqp.listeners=PLAINTEXT://127.0.0.1:0",
                "schema.registry.listener=127.0.0.1:0"
            );
            clock.Start();
            try
            {
                using var fuzzer = new NodeFuzzer(nodes, seed);
                var finding = await fuzzer.RunAsync(time - clock.Elapsed);
                requests += fuzzer.Requests;
                Console.WriteLine($"APIs that succeeded: {fuzzer.Tally}");
                if (finding is null)
                    continue;
                findings++;
                Console.WriteLine($"FAULT: {finding}\n");
            }
            finally
            {
                foreach (var node in nodes)
                    node.Dispose();
            }
        }

        Console.WriteLine($"{requests} requests to {options.Nodes} nodes from seed {options.Seed} on: {findings} findings");
        return findings;
    }
}

/// <summary>
/// Counts which APIs ever succeeded. If an API never does, the nodes reject all of its requests early, and the test finds little.
/// Thread-safe.
/// </summary>
internal sealed class SuccessTally
{
    private readonly ConcurrentDictionary<string, (int Answers, int Good)> _apis = new();

    public void Count(string api, IMessage response)
    {
        var isGood = IsGood(response);
        _apis.AddOrUpdate(api, (1, isGood ? 1 : 0), (_, known) => (known.Answers + 1, known.Good + (isGood ? 1 : 0)));
    }

    /// <summary>True if some part of the response succeeded.</summary>
    public static bool IsGood(object message)
    {
        var values = message
            .GetType()
            .GetProperties()
            .Where(property => property.GetIndexParameters().Length == 0)
            .Select(property => property.GetValue(message))
            .ToList();
        if (values.Exists(value => value is ErrorCode and not ErrorCode.None))
            return false;
        var parts = values
            .OfType<IList>()
            .SelectMany(list => list.Cast<object>().Take(10))
            .Where(part => part.GetType().IsClass && part is not string)
            .ToList();
        return parts.Count == 0 || parts.Exists(IsGood);
    }

    public override string ToString() =>
        string.Join(
            ", ",
            _apis
                .OrderBy(api => api.Value.Good / (double)api.Value.Answers)
                .ThenBy(api => api.Key, StringComparer.Ordinal)
                .Select(api => $"{api.Key} {api.Value.Good}/{api.Value.Answers}")
        );
}
