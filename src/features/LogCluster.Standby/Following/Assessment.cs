using LogCluster.Standby.Runtime;
using LogCluster.Standby.Steps;

namespace LogCluster.Standby.Following;

/// <summary>
/// Compares the standby's logs with its stored sync point. The status and the promotion both decide from this comparison, so they agree on
/// whether a failover succeeds. Immutable.
/// </summary>
internal sealed class Assessment
{
    public const string NotCopied = "its initial copy is not finished";

    private readonly StandbyContext _node;

    private Assessment(StandbyContext node, MetadataImage image, List<TopicImage> topics, IndexedPoint? stored, LogStates logs)
    {
        (_node, Image, Stored, Logs) = (node, image, stored, logs);
        Topics = topics.ConvertAll(Assess);
        // A queue is replaced as soon as the source declares it again. An earlier entry without a problem is that of a deleted topic.
        Absent = stored?.Topics.FindAll(saved =>
            image.FindTopic(saved.Name) is null
            && image.Standby.Selects(saved.Name)
            && (saved.TimeMs == stored.TimeMs ? !stored.IsOfQueue(saved.Name) : saved.Problem.Length > 0)
        )
            ?? [];
    }

    public MetadataImage Image { get; }

    public IndexedPoint? Stored { get; }

    public LogStates Logs { get; }

    public List<AssessedTopic> Topics { get; }

    /// <summary>The source topics that have no copy.</summary>
    public List<SavedTopic> Absent { get; }

    /// <summary>The topics that the guarantees of a promotion exclude, with the reasons.</summary>
    public IEnumerable<(string Topic, string Problem)> Problems =>
        Topics
            .Where(topic => topic.Problem.Length > 0)
            .Select(topic => (topic.Name, topic.Problem))
            .Concat(Absent.Select(saved => (saved.Name, saved.Problem.Length > 0 ? saved.Problem : NotCopied)));

    /// <param name="only">Restricts the assessment to some of the selected topics.</param>
    public static async Task<Assessment> TakeAsync(
        StandbyContext node,
        StandbyState state,
        PointStore store,
        Predicate<string>? only = null
    )
    {
        // A newer sync point advances the log start offsets, so the older one would seem incomplete.
        for (var attemptsLeft = 3; ; attemptsLeft--)
        {
            var (stored, image) = (await store.ReadAsync(state), node.Image);
            var topics = image.Topics.Values.Where(topic => state.Selects(topic.Name) && only?.Invoke(topic.Name) != false).ToList();
            var logs = await new LeaderCalls(node, state).DescribeAsync(
                topics.SelectMany(topic =>
                    LeaderCalls.LogsOf(topic, index => stored?.Find(topic.Name)?.Partitions.ElementAtOrDefault(index)?.CopiedOffset ?? 0)
                )
            );
            if (attemptsLeft == 0 || (await store.ReadAsync(state))?.TimeMs == stored?.TimeMs)
                return new(node, image, topics, stored, logs);
        }
    }

    /// <summary>Returns whether a log has neither restarted nor changed its history since a sync point was taken.</summary>
    public static bool Continues(StandbyLog log, SavedPartition saved) =>
        log.StartOffset <= saved.StartOffset && log.LastEpoch <= saved.LeaderEpoch;

    /// <summary>Returns whether each partition of a topic has a leader and enough in-sync replicas.</summary>
    public bool IsAvailable(AssessedTopic topic) => Logs.Of(topic.Image)?.TrueForAll(log => log.IsWritable) == true;

    private AssessedTopic Assess(TopicImage topic)
    {
        var (copy, logs, listed) = (TopicCopy.CurrentOf(topic.Name, Image), Logs.Of(topic), Stored?.Find(topic.Name));
        var entry = listed is { TimeMs: >= 0 } && listed.Id == copy?.SourceId ? listed : null;
        var coverage = copy?.Phase is CopyPhase.Following or CopyPhase.Blocked or CopyPhase.Deleted
            ? CoverageOf(topic, copy, listed, entry)
            : Coverage.Missing;
        var blocked = copy?.Phase == CopyPhase.Blocked ? copy.Detail : logs?.Find(log => log.IsBlocked)?.Problem;
        var failure = logs
            ?.Select(log => log.Problem)
            .Append(listed?.Problem ?? "")
            .FirstOrDefault(problem => problem is not ("" or NotCopied));
        var (status, problem) =
            blocked is not null ? (CopyStatus.Blocked, blocked)
            : logs is null ? (CopyStatus.Failing, "a partition has no leader on the standby")
            : logs.Find(log => !log.IsWritable) is { } weak ? (CopyStatus.Failing, weak.Problem)
            : copy?.Phase == CopyPhase.Deleted ? (CopyStatus.Deleted, "")
            : coverage is Coverage.Current or Coverage.Later ? (CopyStatus.Following, "")
            : entry is null && failure is null ? (CopyStatus.Copying, NotCopied)
            : (CopyStatus.Failing, failure ?? "the copy lacks records of the sync point");
        return new(topic, copy, entry, coverage, status, problem);
    }

    private Coverage CoverageOf(TopicImage topic, TopicCopy copy, SavedTopic? listed, SavedTopic? entry)
    {
        if (Stored is null)
            return Coverage.Missing;
        if (entry is null)
        {
            var isNew = listed is null
                ? StandbyTopics.Selects(topic.Name, Stored.Sync.Include, Stored.Sync.Exclude)
                : listed.Id != copy.SourceId && _node.IsOfQueue(topic.Name);
            return isNew ? Coverage.Later : Coverage.Missing;
        }

        var isDamaged =
            entry.Partitions.Count > topic.Partitions.Count
            || entry.Partitions.Exists(saved =>
                Logs.Find(topic.Id, saved.Index) is { } log && (!Continues(log, saved) || log.EndOffset < saved.CopiedOffset)
            );
        return isDamaged ? Coverage.Missing
            : entry.TimeMs == Stored.TimeMs ? Coverage.Current
            : Coverage.Earlier;
    }
}

/// <summary>One topic of a standby.</summary>
/// <param name="Copy">Null for a former primary's topic that the failback has not changed yet.</param>
/// <param name="Entry">The offsets that a sync point has confirmed for the topic; null if none has.</param>
/// <param name="Problem">Why the guarantees of a promotion exclude the topic, as a clause; empty if they include it.</param>
internal sealed record AssessedTopic(
    TopicImage Image,
    TopicCopy? Copy,
    SavedTopic? Entry,
    Coverage Coverage,
    CopyStatus Status,
    string Problem
)
{
    public string Name => Image.Name;
}

/// <summary>How a topic's logs relate to the stored sync point.</summary>
internal enum Coverage
{
    /// <summary>They contain all of its records.</summary>
    Current,

    /// <summary>The source created the topic after the sync point, so all of its records are later ones.</summary>
    Later,

    /// <summary>They contain the records of an earlier sync point, whose entry and offsets the stored one repeats.</summary>
    Earlier,

    /// <summary>No sync point describes them.</summary>
    Missing,
}
