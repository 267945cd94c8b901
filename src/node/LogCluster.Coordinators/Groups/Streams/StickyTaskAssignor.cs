using System.Globalization;
using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Coordinators.Groups.Streams;

/// <summary>
/// The <c>sticky</c> assignor for streams groups (KIP-1071). It balances active tasks across members, and prefers a member that already has
/// a task's state. A task's replicas go to different processes and, where client tags define zones, preferably to different zones.
/// </summary>
internal static class StickyTaskAssignor
{
    public const string Name = "sticky";

    /// <summary>Assigns the active tasks and then the standby tasks. Returns the target assignment by member id.</summary>
    /// <param name="members">Each with its last target assignment.</param>
    public static Dictionary<string, ValueSet<StreamsTask>> Assign(
        IEnumerable<(StreamsMember Member, ValueSet<StreamsTask> Previous, TaskProgress Progress)> members,
        TopologyLayout layout,
        StandbyPolicy standbys
    )
    {
        var workers = members.Select(member => new Worker(member.Member, member.Previous, member.Progress)).ToList();
        if (workers.Count > 0)
        {
            var owners = AssignActive(workers, layout.Tasks(onlyStateful: false));
            AssignStandbys(workers, owners, layout.Tasks(onlyStateful: true), standbys);
        }
        return workers.ToDictionary(worker => worker.Member.Id, worker => new ValueSet<StreamsTask>(worker.Tasks), StringComparer.Ordinal);
    }

    private static Dictionary<StreamsTask, Worker> AssignActive(List<Worker> workers, ValueSet<StreamsTask> tasks)
    {
        var owners = new Dictionary<StreamsTask, Worker>();
        var (quota, extras) = Math.DivRem(tasks.Count, workers.Count);
        var processes = workers.ToLookup(worker => worker.Member.ProcessId, StringComparer.Ordinal);
        var holders = workers
            .SelectMany(worker => worker.Previous.Concat(worker.Progress.Offsets.Keys), (worker, task) => (worker, task))
            .ToLookup(held => held.task.Active, held => held.worker);
        // Takes one thread of each process in turn, so that few tasks spread over all processes.
        var interleaved = processes
            .SelectMany(process => process.Index())
            .OrderBy(thread => thread.Index)
            .Select(thread => thread.Item)
            .ToList();

        // A member keeps tasks in the order of their partitions, and new tasks are dealt by subtopology. Both spread each subtopology.
        Offer(tasks, task => holders[task].Where(worker => worker.Previous.Contains(task)));
        Offer(tasks, task => holders[task].Where(worker => worker.Previous.Contains(task with { Role = TaskRole.Standby })));
        Offer(tasks, task => holders[task]);
        Offer(tasks, task => holders[task].SelectMany(worker => processes[worker.Member.ProcessId]));
        Offer(tasks.OrderBy(task => task.Subtopology, StringComparer.Ordinal), _ => interleaved);
        Invariant.Check(owners.Count == tasks.Count, "the quotas have room for all tasks");
        return owners;

        void Offer(IEnumerable<StreamsTask> offered, Func<StreamsTask, IEnumerable<Worker>> candidatesOf)
        {
            foreach (var task in offered.Where(task => !owners.ContainsKey(task)))
            {
                var chosen = candidatesOf(task)
                    .Where(worker => worker.Tasks.Count < quota + Math.Sign(extras))
                    .MaxBy(worker => (worker.Progress.Offsets.GetValueOrDefault(task), -worker.Tasks.Count));
                if (chosen is null)
                    continue;
                extras -= chosen.Tasks.Count == quota ? 1 : 0;
                chosen.Tasks.Add(task);
                owners.Add(task, chosen);
            }
        }
    }

    private static void AssignStandbys(
        List<Worker> workers,
        Dictionary<StreamsTask, Worker> owners,
        ValueSet<StreamsTask> stateful,
        StandbyPolicy policy
    )
    {
        var quota = (owners.Count + (stateful.Count * (double)policy.Count)) / workers.Count;
        foreach (var task in stateful)
        {
            var standby = task with { Role = TaskRole.Standby };
            List<StreamsMember> copies = [owners[task].Member];
            var candidates = workers.Where(worker => copies.TrueForAll(copy => copy.ProcessId != worker.Member.ProcessId));
            while (copies.Count <= policy.Count && candidates.MinBy(CostOf) is { } chosen)
            {
                chosen.Tasks.Add(standby);
                copies.Add(chosen.Member);
            }

            (int SharedZones, int Coldness, int Load) CostOf(Worker worker) =>
                (
                    worker.Member.Tags.Count(tag => policy.Tags.Contains(tag.Key) && copies.Exists(copy => copy.Tags.Contains(tag))),
                    worker switch
                    {
                        _ when worker.Tasks.Count >= quota => 2,
                        _ when worker.Previous.Contains(standby) || worker.Previous.Contains(task) => 0,
                        _ => worker.Progress.Offsets.ContainsKey(task) ? 1 : 2,
                    },
                    worker.Tasks.Count
                );
        }
    }

    private sealed record Worker(StreamsMember Member, ValueSet<StreamsTask> Previous, TaskProgress Progress)
    {
        public List<StreamsTask> Tasks { get; } = [];
    }
}

/// <summary>How many standbys a stateful task gets, and the client tags in which its copies should differ.</summary>
internal sealed record StandbyPolicy(int Count, ValueSet<string> Tags)
{
    private const string CountKey = "num.standby.replicas";
    private const string TagsKey = "rack.aware.assignment.tags";

    /// <summary>Parses the standby settings.</summary>
    /// <param name="valueOf">Returns the value of a key, given without the <c>streams.</c> prefix.</param>
    public static StandbyPolicy From(Func<string, string?> valueOf) =>
        new(int.Parse(valueOf(CountKey) ?? "0", CultureInfo.InvariantCulture), new(ConfigDefinition.SplitList(valueOf(TagsKey) ?? "")));

    public static StandbyPolicy From(GroupConfig config) => From(key => config.Text($"streams.{key}"));

    public IEnumerable<StreamsGroupMetadataValue.LastAssignmentConfig> ToConfigs()
    {
        yield return new() { Key = CountKey, Value = Count.ToString(CultureInfo.InvariantCulture) };
        if (Tags.Count > 0)
            yield return new() { Key = TagsKey, Value = string.Join(',', Tags) };
    }
}
