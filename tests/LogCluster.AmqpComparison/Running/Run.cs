using System.Diagnostics;

namespace LogCluster.AmqpComparison.Running;

/// <summary>Plays one sequence on one server. Its names have a prefix of their own, so runs can share a server. Not thread-safe.</summary>
internal sealed class Run : IDisposable
{
    public const int ClientCount = 2;
    public const int ExchangeCount = 3;

    private readonly string _prefix = $"{Random.Shared.NextInt64():x16}-";
    private readonly int[] _ports;
    private readonly Client?[] _clients = new Client?[ClientCount];
    private readonly OrderedDictionary<string, int> _declarers = [];
    private readonly HashSet<string> _consumed = [];
    private readonly SortedDictionary<string, string> _replyAddresses = new(StringComparer.Ordinal);
    private string _serverNamed = "amq.gen-none";

    private Run(int[] ports)
    {
        _ports = ports;
        Transcript = new(_prefix);
    }

    public Transcript Transcript { get; }

    public int StepIndex { get; private set; }

    public IReadOnlyCollection<string> ReplyAddresses => _replyAddresses.Values;

    /// <summary>After each step, waits until a whole barrier has brought nothing new.</summary>
    public static List<Outcome> Record(int[] ports, List<Step> steps)
    {
        using var run = new Run(ports);
        return [.. steps.Select(step => run.Play(step, (outcome, before) => outcome.Agrees(before)))];
    }

    /// <summary>After each step, waits for the expected outcome. Ends with the first step that does not reach it in time.</summary>
    public static List<Outcome> Replay(int[] ports, List<Step> steps, List<Outcome> expected, TimeSpan delayMax)
    {
        using var run = new Run(ports);
        var outcomes = new List<Outcome>();
        foreach (var (step, goal) in steps.Zip(expected))
        {
            var clock = Stopwatch.StartNew();
            outcomes.Add(run.Play(step, (outcome, _) => outcome.Agrees(goal) || HasExtraLines(outcome, goal) || clock.Elapsed > delayMax));
            if (!outcomes[^1].Agrees(goal))
                break;
        }

        return outcomes;
    }

    /// <summary>In a sequence, $ stands for the prefix, and ? for the last queue that the server has named.</summary>
    public string Resolve(string name) => name == "?" ? _serverNamed : name.Replace("$", _prefix);

    public bool HasQueue(string name) => _declarers.ContainsKey(name);

    public bool HasConsumers(string queue) => _consumed.Contains(queue);

    public void AddQueue(string name, int client)
    {
        if (name.StartsWith("amq.gen-", StringComparison.Ordinal))
        {
            _serverNamed = name;
            Transcript.Alias(name, $"amq.gen-{StepIndex}");
        }

        _declarers.TryAdd(name, client);
    }

    public void AddReplyAddress(string request, string address)
    {
        _replyAddresses[request] = address;
        Transcript.Alias(address, $"{Channel.ReplyQueue}.address");
    }

    public void Dispose()
    {
        try
        {
            foreach (var (queue, client) in _declarers)
                Observer(client).Probe("queue.delete", queue);
            for (var i = 0; i < ExchangeCount; i++)
                Observer(0).Probe("exchange.delete", Resolve($"$x{i}"));
            foreach (var client in _clients.Where(client => client is { IsOpen: true }))
                client!.Unopened(0).Probe("connection.close", 200);
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            // The outcome of the last step already shows the broken connection.
        }

        Array.ForEach(_clients, client => client?.Dispose());
    }

    private static bool HasExtraLines(Outcome outcome, Outcome goal) =>
        outcome.Received.Split('\n', StringSplitOptions.RemoveEmptyEntries).Except(goal.Received.Split('\n')).Any();

    private Outcome Play(Step step, Func<Outcome, Outcome?, bool> isFinal)
    {
        Transcript.Clear();
        StepIndex++;
        try
        {
            var channel = Connect(step.Client).Open(step.Channel);
            step.Act(channel);
            channel.Synchronize();

            // RabbitMQ requeues the messages of basic.get only when it has read the close-ok.
            if (!channel.IsOpen)
                Observer(step.Client).Synchronize();
            var (outcome, before) = (Barrier(), (Outcome?)null);
            for (var round = 0; !isFinal(outcome, before); round++)
            {
                RealTime.Pass(durationMs: round);
                (outcome, before) = (Barrier(), outcome);
            }

            return outcome;
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            Transcript.Received("failure:", e.Message);
            return Transcript.ToOutcome("");
        }
    }

    /// <summary>Follows the way of a message: a round trip to each queue, and then to each channel that has consumers.</summary>
    private Outcome Barrier()
    {
        var counts = new List<string>();
        _consumed.Clear();
        foreach (var (queue, client) in _declarers.ToList())
        {
            var reply = Observer(client).Probe("queue.declare", queue, true) ?? throw new IOException("A count ended the connection.");
            if (reply.Has("consumers"))
                _consumed.Add(queue);
            if (reply["code"] == "404")
                _declarers.Remove(queue);
            else
                counts.Add($"{reply}".Replace("queue.declare-ok queue=", ""));
        }

        foreach (var channel in _clients.SelectMany(client => client?.Channels ?? []).Where(channel => channel.Consumers.Count > 0))
            channel.Synchronize();
        return Transcript.ToOutcome(string.Join(", ", counts));
    }

    private Channel Observer(int client) => Connect(client).Open(Client.ObserverNumber);

    private Client Connect(int index) =>
        _clients[index] is { IsOpen: true } open ? open : _clients[index] = new(this, index, _ports[index % _ports.Length]);
}

/// <summary>An action on a channel, which is opened if needed. It fits every state, so any part of a sequence is a sequence.</summary>
internal sealed record Step(int Client, int Channel, Action<Channel> Act);
