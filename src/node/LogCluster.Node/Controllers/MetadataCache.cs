using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Migrations;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Maintains this node's view of the cluster. It applies the committed metadata log and publishes an image after each batch. A broker's
/// first image must contain its own registration, because an older image would delete the logs of newer topics. Any thread may read
/// <see cref="Current"/>; the rest belongs to the state machine host.
/// </summary>
/// <param name="publish">
/// Applies an image to this node's partitions and groups, with the topics that changed.
/// </param>
/// <param name="broker">The broker whose registration the first image must have; null publishes every image.</param>
public sealed class MetadataCache(
    (NodeId Id, Uuid IncarnationId)? broker,
    TimeProvider time,
    Action<MetadataImage, IReadOnlyCollection<Uuid>> publish
) : IStateMachine
{
    /// <summary>
    /// The timeout for a metadata change to reach this node. A change normally arrives within one fetch, so a longer delay means that the
    /// node is disconnected from the quorum.
    /// </summary>
    private static readonly TimeSpan BehindMax = TimeSpan.FromSeconds(3);

    private readonly OffsetMonitor _published = new(time);
    private readonly MetadataImageBuilder _builder = new();
    private readonly TaskCompletionSource _registered = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile MetadataImage _current = MetadataImage.Empty;
    private volatile MetadataImage _applied = MetadataImage.Empty;
    private bool _isReset;
    private long _appliedOffset;

    public MetadataImage Current => _current;

    /// <summary>The topics whose deletion records this node replayed before it published its first image.</summary>
    public ImmutableSortedSet<Uuid> TopicsDeletedBeforeStart { get; private set; } = [];

    /// <summary>The image of the applied metadata log, available even before the first image is published. Thread-safe.</summary>
    internal MetadataImage Applied => _applied;

    /// <summary>
    /// The latest SCRAM users and delegation tokens. They are available before the first image, because brokers authenticate to this
    /// controller before the local broker registers.
    /// </summary>
    public CredentialsImage Credentials => _applied.Credentials;

    /// <summary>Completes when the first image is published.</summary>
    public Task Registered => _registered.Task;

    /// <summary>
    /// Waits until the local metadata reflects a controller change. The wait has a timeout, because a later change may have reverted it.
    /// </summary>
    public async Task WaitUntilAsync(Func<MetadataImage, bool> isKnown)
    {
        var started = time.GetTimestamp();
        while (true)
        {
            var image = _current;
            if (
                isKnown(image)
                || await _published.WaitForAsync(image.NextOffset + 1, BehindMax - time.GetElapsedTime(started)) != WaitOutcome.Reached
            )
                return;
        }
    }

    public void Apply(AppliedRecord record)
    {
        Invariant.Check(record.Value is not null);
        _builder.Apply(FeatureLevels.Readable(MetadataRecordCodec.Read(record.Value.Value)));
    }

    public void OnApplied(long nextOffset)
    {
        _appliedOffset = nextOffset;
        // After a reset the published image stays until the log has been read up to it again.
        if (nextOffset < _current.NextOffset)
            return;
        Uuid[] touched = [.. _builder.ChangedTopics];
        var image = _builder.Build(nextOffset);
        _applied = image;
        if (ReferenceEquals(_current, MetadataImage.Empty))
            TopicsDeletedBeforeStart = TopicsDeletedBeforeStart.Union(touched.Where(id => image.FindTopic(id) is null));
        if (!_registered.Task.IsCompleted)
        {
            if (broker is not null && !HasOwnBroker(image))
                return;
            // The feature guard is about to stop this broker, whose logs must stay unchanged.
            if (broker is not null && (FeatureLevels.FaultOf(image.AllLevels) is not null || MetadataMigration.IsRequiredAtStart(image)))
                return;
            touched = [.. image.TopicNamesById.Keys];
        }

        // Topics that a snapshot lacks were deleted, but no record said so.
        if (_isReset)
            touched = [.. touched.Union(_current.TopicNamesById.Keys)];
        _isReset = false;
        publish(image, touched);
        _current = image;
        _published.Advance(image.NextOffset);
        _registered.TrySetResult();
    }

    /// <summary>Returns whether an image contains the broker registration of this process.</summary>
    internal bool HasOwnBroker(MetadataImage image) =>
        broker is { } self && image.Brokers.GetValueOrDefault(self.Id)?.IncarnationId == self.IncarnationId;

    public void Reset()
    {
        _builder.Reset();
        _isReset = true;
    }

    public IEnumerable<ReadOnlyMemory<byte>>? SnapshotRecords() =>
        _builder.IsInTransaction || _current.NextOffset != _appliedOffset ? null : RecordsOf(_current);

    private static IEnumerable<ReadOnlyMemory<byte>> RecordsOf(MetadataImage image) =>
        MetadataImageRecords.Of(image).Select(record => (ReadOnlyMemory<byte>)MetadataRecordCodec.Write(record, image.MetadataVersion));
}
