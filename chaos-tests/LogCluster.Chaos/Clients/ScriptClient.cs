using System.Globalization;
using System.Text.Json;
using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Clients;

/// <summary>
/// Clients in JavaScript. Each is a process that prints what it does. Disposing stops it, and saves its error output beside the history.
/// </summary>
internal sealed class ScriptClient : IAsyncDisposable
{
    private const int RecordsPerCommit = 10;

    /// <summary>
    /// When its coordinator stops, kafkajs comes back as a new member, and the group waits for the former one. Each new coordinator begins
    /// that wait again, so it must be shorter than the time between two faults.
    /// </summary>
    private const int RebalanceTimeoutMs = 2_000;

    private readonly HistoryWriter _history;
    private readonly string _name;
    private readonly MemberProcess _process;

    private ScriptClient(
        HistoryWriter history,
        string name,
        Action<string[]> onWords,
        string script,
        string bootstrap,
        params string[] args
    )
    {
        (_history, _name) = (history, name);
        var settings = $"CLIENT_SETTINGS={JsonSerializer.Serialize(StockClient.Reaching(bootstrap))}";
        _process = new MemberProcess(
            line => onWords(line.Split(' ')),
            "env",
            [settings, "node", Path.Combine(Repository.Clients, script), bootstrap, .. args]
        );
    }

    /// <summary>A producer with acks=all in kafkajs, which is not idempotent.</summary>
    public static ScriptClient Producer(string bootstrap, HistoryWriter history, string topic, int partitions)
    {
        const string Name = "kafkajs";
        history.Add(new ProducerStarted(Name, -1, false));
        // START END OUTCOME PARTITION OFFSET VALUE
        return new ScriptClient(
            history,
            Name,
            words =>
                history.Add(
                    new Produced(
                        Name,
                        $"{topic}-{words[3]}",
                        words[5],
                        Number(words[0]),
                        Number(words[1]),
                        words[2] == "ok" ? Outcome.Ok : Outcome.Unknown,
                        words[2] == "ok" ? Number(words[4]) : null
                    )
                ),
            "kafkajs-producer.cjs",
            bootstrap,
            topic,
            $"{partitions}",
            Name
        );
    }

    /// <summary>The only member of a group, in kafkajs.</summary>
    public static ScriptClient Member(string bootstrap, HistoryWriter history, string topic, int partitions, string group)
    {
        history.Add(new ReaderStarted(group, [.. Enumerable.Range(0, partitions).Select(partition => $"{topic}-{partition}")]));
        // TIME R PARTITION OFFSET VALUE, TIME C PARTITION COMMITTED, or TIME U PARTITION OFFSET
        return new ScriptClient(
            history,
            group,
            words =>
            {
                var (timeMs, partition) = (Number(words[0]), $"{topic}-{words[2]}");
                history.Add(
                    words[1] == "R"
                        ? new RecordRead(group, partition, Number(words[3]), words[4], timeMs, group)
                        : new OffsetCommit(
                            group,
                            partition,
                            Number(words[3]),
                            timeMs,
                            timeMs,
                            words[1] == "C" ? Outcome.Ok : Outcome.Unknown
                        )
                );
            },
            "kafkajs-member.cjs",
            bootstrap,
            topic,
            group,
            $"{RecordsPerCommit}",
            $"{RebalanceTimeoutMs}"
        );
    }

    private static long Number(string text) => long.Parse(text, CultureInfo.InvariantCulture);

    public async ValueTask DisposeAsync()
    {
        if (_process.HasEnded)
            _history.Add(new ClientEnded(_name, HistoryWriter.NowMs, _process.Errors));
        try
        {
            await _process.LeaveAsync();
        }
        catch (OperationCanceledException)
        {
            // It waits for a response that will not come. Disposing kills it.
        }

        await _process.DisposeAsync();
        await File.WriteAllLinesAsync(Path.Combine(_history.Directory, $"{_name}.log"), _process.ErrorLines);
    }
}
