using System.Collections.Concurrent;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.Shards;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// Reads the offsets of groups, for all protocols. Thread-safe.
/// <para>
/// A consumer that gets no offset, or an offset outside the log, applies its reset policy, which by default skips the backlog. So
/// <see cref="FetchAsync"/> returns the log start offset in place of a commit that retention has overtaken, and in partitions whose
/// records all arrived after the group's <see cref="FirstRead"/>. Elsewhere it returns the position that <see cref="StartInference"/> has
/// found. <see cref="ListAsync"/>, which tools use, returns what is stored.
/// </para>
/// </summary>
public sealed class OffsetService
{
    private readonly CoordinatorShards<GroupStateMachine> _shards;
    private readonly GroupSettings _settings;
    private readonly IGroupContext _context;
    private readonly StartInference? _starts;

    /// <summary>The first reads that commits have started and that are not yet stored.</summary>
    private readonly ConcurrentDictionary<(string Group, Uuid TopicId), bool> _recording = new();

    internal OffsetService(CoordinatorShards<GroupStateMachine> shards, GroupSettings settings, IGroupContext context, TimeProvider time)
    {
        (_shards, _settings, _context) = (shards, settings, context);
        if (context.Logs is { } logs)
            _starts = new(logs, groupId => shards.Find(groupId) is not null, RecordStartsAsync, time);
    }

    /// <summary>Returns the offsets at which a group continues in these partitions; -1 where its consumers decide.</summary>
    /// <param name="topics">The topics with their names and known ids.</param>
    /// <param name="requireStable">
    /// The reader must not get an offset below one that was committed. A coordinator that is cut off from the others cannot guarantee that.
    /// </param>
    /// <param name="client">The client id and host of a Kafka client, which identify its requests to the partition leaders.</param>
    public async Task<OffsetFetchResponse.OffsetFetchResponseGroup> FetchAsync(
        string groupId,
        IReadOnlyList<OffsetFetchRequest.OffsetFetchRequestTopics> topics,
        bool requireStable,
        string? memberId = null,
        int memberEpoch = -1,
        string? client = null
    )
    {
        if (requireStable && _shards.Find(groupId)?.Log.MayBeDeposed == true)
            return Rejected(ErrorCode.CoordinatorLoadInProgress).Response;
        var stored = await _shards.RunAsync(
            groupId,
            machine => machine.FetchOffsets(groupId, topics, requireStable, memberId, memberEpoch, client),
            Rejected,
            _settings.CommitTimeout,
            mayWrite: false
        );
        if (_context.Logs is not { } logs)
            return stored.Response;
        // The lookups run concurrently, so that an unresponsive leader delays the response only once.
        var recording = stored.Unrecorded.Count > 0 ? RecordFirstReadsAsync(groupId, stored.Unrecorded, logs) : Task.CompletedTask;
        var offering = stored.Uncommitted.Count > 0 ? OfferStartsAsync(stored.Uncommitted, logs) : Task.CompletedTask;
        var starts = await logs.FindStartsAsync(stored.Committed.ConvertAll(static one => one.Id));
        var isOvertaken = false;
        for (var i = 0; i < starts.Length; i++)
        {
            var result = stored.Committed[i].Result;
            // The commit's leader epoch does not apply to another offset, and would make the client suspect a truncation.
            if (starts[i] is { } start && _settings.Rules.IsOvertaken(result.CommittedOffset, start))
                (result.CommittedOffset, result.CommittedLeaderEpoch, isOvertaken) = (start, LeaderEpoch.None.Value, true);
        }

        await offering;
        if (isOvertaken || stored.Uncommitted.Exists(static one => one.Result.CommittedOffset > one.Then.End))
            _context.OnOvertaken(groupId);

        await recording;
        var unplaced = stored.Unplaced.FindAll(static one => one.Result.CommittedOffset < 0);
        if (unplaced.Count > 0 && _context.Image.IsFinalizedAt(ReleaseLevel.V013))
            _ = InferStartsAsync(groupId, client!, unplaced.ConvertAll(static one => (one.Topic, one.Result.PartitionIndex)));
        return stored.Response;

        StoredOffsets Rejected(ErrorCode error) => new(new() { GroupId = groupId, ErrorCode = Retriable(error) });
    }

    /// <summary>Returns all stored offsets of a group.</summary>
    /// <param name="requireStable">As in <see cref="FetchAsync"/>.</param>
    public ValueTask<OffsetListing> ListAsync(string groupId, bool requireStable, string? memberId = null, int memberEpoch = -1)
    {
        var partition = _shards.PartitionOf(groupId);
        var shard = _shards.At(partition);
        if (requireStable && shard?.Log.MayBeDeposed == true)
            return new(new OffsetListing(ErrorCode.CoordinatorLoadInProgress, []));
        var mayUseCache = string.IsNullOrEmpty(memberId) && memberEpoch < 0 && shard is { Host.IsReady: true, Log.IsLeader: true };
        return mayUseCache && shard!.Host.Machine.Table.Listings.Find(groupId) is { } cached ? new(cached) : new(ReadAsync());

        Task<OffsetListing> ReadAsync() =>
            _shards.RunAsync(
                partition,
                (machine, log) => machine.ListOffsets(groupId, requireStable, memberId, memberEpoch, log.HighWatermark.Current),
                static error => new OffsetListing(Retriable(error), []),
                _settings.CommitTimeout,
                mayWrite: false
            );
    }

    /// <summary>Stores the holes above a group's overtaken commits. After a failure, the caller's next sample retries.</summary>
    public Task<ErrorCode> RecordHolesAsync(string groupId, IReadOnlyDictionary<TopicPartition, DeletedHoles> holes) =>
        _shards.RunAsync(groupId, machine => machine.RecordHoles(groupId, holes), static error => error, _settings.CommitTimeout);

    /// <summary>
    /// Starts recording the first read of a topic for which a consumer commits, unless it is stored. This covers consumers that assign
    /// partitions themselves, and groups from an older release. Runs in the shard's loop.
    /// </summary>
    internal void OnCommitting(GroupStateMachine machine, string groupId, string topicName)
    {
        var image = _context.Image;
        if (
            _context.Logs is not { } logs
            || image.FindTopic(topicName) is not { } topic
            || machine.Table.Find(groupId)?.FirstReadOf(topicName, topic.Id) is not null
            || image.IsHidden(topicName)
        )
            return;
        if (_recording.TryAdd((groupId, topic.Id), true))
            _ = RecordAsync();

        async Task RecordAsync()
        {
            try
            {
                await RecordFirstReadsAsync(groupId, [topic], logs);
            }
            catch (Exception e)
            {
                _context.OnFailure(_shards.PartitionOf(groupId), e);
            }
            finally
            {
                _recording.TryRemove((groupId, topic.Id), out _);
            }
        }
    }

    /// <summary>A consumer of librdkafka retries only COORDINATOR_LOAD_IN_PROGRESS. After the other errors it reads nothing.</summary>
    private static ErrorCode Retriable(ErrorCode error) =>
        error == ErrorCode.CoordinatorNotAvailable ? ErrorCode.CoordinatorLoadInProgress : error;

    private async Task OfferStartsAsync(List<UncommittedPartition> partitions, ILogRanges logs)
    {
        foreach (var (partition, now) in partitions.Zip(await logs.FindRangesAsync(partitions.ConvertAll(one => one.Id))))
        {
            // Without a leader, as in a partition that was just added, the earlier start offset skips nothing either.
            var (then, start) = (partition.Then, (now ?? partition.Then).Start);
            var position = then.IsEmpty ? Math.Max(start, then.End) : start;
            if (_settings.Rules.HasOnlyNewRecords(position, then.End) && !(partition.RequiresRecords && now?.End <= position))
                partition.Result.CommittedOffset = position;
        }
    }

    private async Task InferStartsAsync(string groupId, string client, List<(TopicImage Topic, int Index)> partitions)
    {
        try
        {
            await _starts!.RunAsync(groupId, client, partitions);
        }
        catch (Exception e)
        {
            _context.OnFailure(_shards.PartitionOf(groupId), e);
        }
    }

    private Task<ErrorCode> RecordStartsAsync(string groupId, TopicImage topic, Dictionary<int, long> starts) =>
        _shards.RunAsync(groupId, machine => machine.RecordStarts(groupId, topic, starts), static error => error, _settings.CommitTimeout);

    /// <summary>Stores the current offsets of topics as a group's first reads. After a failure, its next fetch or commit retries.</summary>
    private async Task RecordFirstReadsAsync(string groupId, List<TopicImage> topics, ILogRanges logs)
    {
        if (!_context.Image.IsFinalizedAt(ReleaseLevel.V013))
            return;
        var found = await logs.FindRangesAsync([
            .. topics.SelectMany(
                topic => Enumerable.Range(0, topic.Partitions.Count),
                (topic, index) => new TopicPartition(topic.Name, index)
            ),
        ]);
        await _shards.RunAsync(
            groupId,
            machine => machine.RecordFirstReads(groupId, topics, found),
            static error => error,
            _settings.CommitTimeout
        );
    }
}
