using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Records;
using LogCluster.Node.Runtime;
using LogCluster.Records;
using LogCluster.SchemaRegistry.State;
using Microsoft.Extensions.Logging;

namespace LogCluster.SchemaRegistry.Log;

/// <summary>This node's view of <c>_schemas</c>. A caller that needs the latest state refreshes it. Thread-safe.</summary>
internal sealed partial class SchemaCache(RegistryContext node)
    : MaterializedView<RegistryState>(RegistryContext.Source, new(node.Partitions, node.Reads), node.Services.Gate, node.Time)
{
    /// <summary>The minimum interval between background refreshes, which make deletions visible to readers of the cached state.</summary>
    private const int RecentMs = 1_000;

    private readonly MemoryCharge _memory = new(node.Memory);
    private int _isRenewing;
    private long _refreshedMs;
    private StateBuilder _builder = new();
    private (int Count, long FirstOffset) _skipped;

    // A partially restored log would reuse ids.
    protected override Uuid? TopicId => node.Topic is { } topic && !node.Image.IsHidden(topic.Name) ? topic.Id : null;

    protected override long TombstoneRetentionMs => node.TopicSettings.DeleteRetentionMs;

    /// <summary>Returns the cached state, which may lack the latest changes, and refreshes it in the background if it is old.</summary>
    public RegistryState? UseRecent()
    {
        if (Published is not null && MonotonicMs - Volatile.Read(ref _refreshedMs) > RecentMs)
            RenewAsync().OnFailure(failure => node.Runtime.Failures.Report(FailureDomain.BackgroundLoop, "schemas", failure));
        return Published;
    }

    protected override void Clear() => _builder = new();

    protected override void Apply(in RecordView record)
    {
        if (!_builder.TryApply(record.Key.Span.ToArray(), record.Value.ToArray()))
            _skipped = (_skipped.Count + 1, _skipped.Count == 0 ? record.Offset : _skipped.FirstOffset);
    }

    protected override RegistryState Build(long nextOffset)
    {
        if (_skipped.Count > 0)
            LogSchemaRecordsSkipped(node.LogOf(LogArea.Node), _skipped.Count, _skipped.FirstOffset);
        _skipped = default;
        var state = _builder.Build(nextOffset);
        if (
            Published is null or { Subjects.IsEmpty: true }
            && node.Config.SchemaRegistryListener is { Length: > 0 }
            && state.SettingOf(RegistryRecords.Config, "", "compatibilityLevel") is null
            && state.AllVersions.Any(version => version.IsTakenOver)
        )
            LogSchemaLevelMissing(node.LogOf(LogArea.Node));
        _memory.Set(state.SizeBytes);
        Volatile.Write(ref _refreshedMs, MonotonicMs);
        return state;
    }

    private async Task RenewAsync()
    {
        if (Interlocked.Exchange(ref _isRenewing, 1) == 1)
            return;
        try
        {
            Volatile.Write(ref _refreshedMs, MonotonicMs);
            await RefreshAsync();
        }
        finally
        {
            Volatile.Write(ref _isRenewing, 0);
        }
    }

    [LoggerMessage(
        EventId = EventIds.SchemaRecordsSkipped,
        Level = LogLevel.Warning,
        Message = "Skipped {Count} records of _schemas from offset {Offset} on: they are unreadable, or give an id a second schema"
    )]
    private static partial void LogSchemaRecordsSkipped(ILogger logger, int count, long offset);

    [LoggerMessage(
        EventId = EventIds.SchemaLevelMissing,
        Level = LogLevel.Warning,
        Message = "_schemas has no default compatibility level, so BACKWARD applies. If the previous registry had another in its "
            + "configuration file, run: logctl schemas level --set LEVEL"
    )]
    private static partial void LogSchemaLevelMissing(ILogger logger);
}
