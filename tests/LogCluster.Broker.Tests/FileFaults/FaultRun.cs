using LogCluster.Broker.Tests.Support;
using LogCluster.Simulation;

namespace LogCluster.Broker.Tests.FileFaults;

/// <summary>When the fault strikes.</summary>
public enum FaultMoment
{
    /// <summary>Before a start after an orderly stop.</summary>
    AfterStop,

    /// <summary>Before a start after a crash.</summary>
    AfterCrash,

    /// <summary>While the node runs; it is killed later, and started again when the system refuses nothing any more.</summary>
    Running,
}

/// <summary>Strikes one file of one node and says what becomes of the node and of its topics.</summary>
internal sealed class FaultRun(TestCluster cluster, int count, int victim, FileKind kind, FileFault fault)
{
    private static readonly TimeSpan StartMax = TimeSpan.FromSeconds(40);

    private int _produced;

    /// <summary>Null where the node has no such file at that moment.</summary>
    public static string? Observe(FaultyCluster nodes, int count, FileKind kind, FileFault fault, FaultMoment moment)
    {
        using var cluster = nodes.Restore(crashed: moment == FaultMoment.AfterCrash);
        var run = new FaultRun(cluster, count, nodes.Victim, kind, fault);
        return moment == FaultMoment.Running ? run.WhileRunning() : run.AtStart();
    }

    private string? AtStart()
    {
        if (!Strike())
            return null;
        var end = StartAll();
        return end ?? Look();
    }

    private string? WhileRunning()
    {
        if (StartAll() is { } early)
            return $"BEFORE THE FAULT: {early}";
        // The journal has no file before its first record.
        cluster.Run(async () => await new TopicClient(cluster, "u").ProduceAsync(asked: 1, "journaled"));
        // After the start of three nodes, the victim may still be catching up.
        if (count > 1)
            cluster.World.RunFor(TimeSpan.FromSeconds(1));
        if (!Strike())
            return null;
        var during = Look();
        var hasEnded = cluster.Node(victim).Failed.IsFaulted;
        cluster.Kill(victim);
        cluster.Machine(victim).Disk.Allow();
        var after = Start(victim) ?? Look();
        var seen = during == after ? during : $"{during}; after a restart {after}";
        return hasEnded ? $"the node ends; {seen}" : seen;
    }

    private bool Strike()
    {
        var disk = cluster.Machine(victim).Disk;
        if (kind.Find(disk, FaultyCluster.DataDirectory) is not { } path)
            return false;
        fault.Strike(disk, path);
        return true;
    }

    /// <summary>Null when all nodes are up.</summary>
    private string? StartAll()
    {
        var others = Task.WhenAll(Enumerable.Range(1, count).Where(id => id != victim).Select(cluster.Begin));
        var refusal = Start(victim);
        cluster.World.RunUntil(others, StartMax, "The start of the others");
        if (refusal is null || count == 1)
            return refusal;
        return $"{refusal}; {Look()}";
    }

    private string? Start(int id)
    {
        try
        {
            cluster.World.RunUntil(cluster.Begin(id), StartMax, "The start");
            return null;
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            // The process ends with this sentence; nothing of it must continue.
            cluster.Machine(id).Exit();
            return e.Message.Contains('\n', StringComparison.Ordinal) || e.Message.Length == 0
                ? $"NO SENTENCE: {e.Message}"
                : "refuses to start";
        }
        catch (SimulationException)
        {
            return "HANGS";
        }
        catch (Exception e)
        {
            return $"NO SENTENCE: {e.GetType().Name} {e.Message}";
        }
    }

    private string Look()
    {
        var (damaged, others) = ("", new List<string>());
        cluster.Run(async () =>
        {
            foreach (var (topic, values) in FaultyCluster.Acknowledged.Where(acknowledged => acknowledged.Topic != kind.Topic))
                others.Add(await LookAsync(topic, values));
            damaged = await LookAsync(
                kind.Topic,
                FaultyCluster.Acknowledged.Single(acknowledged => acknowledged.Topic == kind.Topic).Values
            );
            // The maintenance has its turns, and writes what it has to write.
            await cluster.Delay(TimeSpan.FromSeconds(3));
        });
        return others.TrueForAll(seen => seen == "all records")
            ? damaged
            : $"{damaged}; ANOTHER PARTITION SUFFERS: {string.Join(" and ", others)}";
    }

    private async Task<string> LookAsync(string topic, IReadOnlyList<string> acknowledged)
    {
        var client = new TopicClient(cluster, topic);
        var isWritable = await client.ProduceAsync(asked: 1, $"later{_produced++}");
        if (await client.ReadAsync(asked: 1) is not { } read)
            return "offline";
        var missing = acknowledged.Except(read.Values, StringComparer.Ordinal).Count();
        var seen =
            missing == 0 ? "all records"
            : missing == acknowledged.Count ? "no records"
            : "some records";
        if (topic == "t" && read.Aborted == 0 && read.Values.Contains("aborted", StringComparer.Ordinal))
            seen += ", and an aborted one";
        return isWritable ? seen : $"{seen}, no appends";
    }
}
