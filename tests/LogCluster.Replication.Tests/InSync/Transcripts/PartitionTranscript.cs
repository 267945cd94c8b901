using System.Globalization;
using LogCluster.Core;

namespace LogCluster.Replication.Tests.InSync.Transcripts;

/// <summary>
/// A partition with replicas 1, 2 and 3 and min.insync.replicas=2. Each step is a command. Its output has the replicas that changed, and
/// the metadata if the controller changed it. Each record is shown with its leader epoch.
/// <code>
/// produce 1 a b       the leader appends a batch with acks=all; write 1 a b: with acks=1
/// fetch 2 1           replica 2 fetches once from replica 1; replicate 1 2 3: 2 and 3 fetch from 1 until nothing changes
/// propose 1           the controller gets the leader's proposal and responds; propose 1 lost: the response is lost
/// elect 2             the controller elects 2; unclean 3: although 3 is not in sync; publish 2 3: 2 and 3 get the metadata
/// fence 1, register 1 the controller fences broker 1; the broker registers again
/// wait 31, check 1    seconds pass; the leader looks for lagging replicas
/// crash 1, start 1    the process ends and restarts; power 1: unflushed records are lost too; wipe 1: it gets a new disk
/// </code>
/// </summary>
internal sealed class PartitionTranscript : IDisposable
{
    private readonly ReplicaCluster _cluster = new(minInSyncReplicas: 2);
    private readonly SortedDictionary<string, string> _known = new(StringComparer.Ordinal);

    public IEnumerable<string> Run(string command)
    {
        var words = command.Split(' ');
        var said = Execute(words[0], int.Parse(words[1], CultureInfo.InvariantCulture), words[2..]);
        return said is null ? Changes() : [said, .. Changes()];
    }

    /// <summary>Executes a command. Returns its output, without the new states.</summary>
    private string? Execute(string command, int id, string[] rest)
    {
        var (node, controller) = (command == "wait" ? null! : _cluster[id], _cluster.Controller);
        switch (command)
        {
            case "produce":
                return ErrorOf(id, node.Produce(-1, rest).Error);
            case "write":
                return ErrorOf(id, node.Produce(1, rest).Error);
            case "fetch":
                return ErrorOf(id, Fetch(node, _cluster[Number(rest[0])]));
            case "replicate":
                _cluster.Replicate(id, [.. rest.Select(Number)]);
                return null;
            case "propose":
                return $"controller: {_cluster.Propose(id, isAnswerLost: rest is ["lost"])?.ToString() ?? "no proposal"}";
            case "elect":
                controller.Elect(node.Id);
                return null;
            case "unclean":
                controller.ElectUnclean(node.Id);
                return null;
            case "publish":
                _cluster.Publish([id, .. rest.Select(Number)]);
                return null;
            case "fence":
                controller.Fence(node.Id);
                return null;
            case "register":
                controller.Register(node.Id);
                node.BrokerEpoch = controller.EpochOf(node.Id);
                return null;
            case "wait":
                _cluster.Time.Advance(TimeSpan.FromSeconds(id));
                return null;
            case "check":
                node.Partition.CheckFollowers();
                return null;
            case "crash" or "power":
                node.Crash(powerLoss: command == "power");
                return null;
            case "wipe":
                node.Wipe();
                controller.OnNewDisk(node.Id);
                return null;
            case "start":
                node.Start(controller.State);
                return null;
            default:
                Assert.Fail($"{command} is not a command");
                return null;
        }
    }

    private static int Number(string word) => int.Parse(word, CultureInfo.InvariantCulture);

    private static string? ErrorOf(int id, ErrorCode error) => error == ErrorCode.None ? null : $"{id}: {error}";

    /// <summary>After OFFSET_OUT_OF_RANGE the follower compares the bounds of both logs.</summary>
    private static ErrorCode Fetch(ReplicaNode follower, ReplicaNode leader)
    {
        var error = follower.FetchFrom(leader);
        return error == ErrorCode.OffsetOutOfRange ? follower.TakeBoundsOf(leader).Error : error;
    }

    private IEnumerable<string> Changes()
    {
        var state = _cluster.Controller.State;
        var leader = state.Leader == NodeId.None ? "no leader" : $"leader {state.Leader}";
        var eligible =
            _cluster.Controller.EligibleLeaders.Count > 0 ? $", ELR {string.Join(' ', _cluster.Controller.EligibleLeaders)}" : "";
        (string Name, string State)[] states =
        [
            .. _cluster.Nodes.Select(node => ($"{node.Id}", Describe(node))),
            (
                "metadata",
                $"{leader}, epoch {state.Epoch}, "
                    + $"ISR {string.Join(' ', state.InSyncReplicas)}{eligible}{(state.IsRecovering ? ", recovering" : "")}"
            ),
        ];
        foreach (var (name, now) in states.Where(one => _known.GetValueOrDefault(one.Name) != one.State))
        {
            _known[name] = now;
            yield return $"{name}: {now}";
        }
    }

    private static string Describe(ReplicaNode node)
    {
        if (!node.IsUp)
            return "down";
        var (partition, leadership) = (node.Partition, node.Partition.Leadership);
        var role =
            partition.Leader is { } leader
                ? $"leads epoch {leader.Epoch} with ISR "
                    + $"{string.Join(' ', leader.InSync.Members)}"
                    + (
                        leader.InSync.Pending is { } pending
                            ? $", proposes {string.Join(' ', pending.Members.Select(member => member.Broker))}"
                            : ""
                    )
            : leadership.Leader == NodeId.None ? $"has no leader in epoch {leadership.Epoch}"
            : $"follows {leadership.Leader} in epoch {leadership.Epoch}";
        return $"{role}, log [{string.Join(' ', node.Records())}], committed {node.HighWatermark}";
    }

    public void Dispose() => _cluster.Dispose();
}
