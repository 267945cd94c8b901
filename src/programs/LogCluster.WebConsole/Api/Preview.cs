using LogCluster.Admin.Operations;
using LogCluster.Admin.Positions;

namespace LogCluster.WebConsole.Api;

/// <summary>The plan of an operation as the pages show it, before the user confirms it.</summary>
/// <param name="IsReady">False while members block a change of offsets, a fan-out is not drained, or there is nothing to do.</param>
/// <param name="Moves">The offsets that would move; empty for operations that move none.</param>
/// <param name="DeadLetters">The dead letters that a redrive would send.</param>
/// <param name="TimeMs">The time of the change that an undo would take back, or of a restore point.</param>
/// <param name="Changes">Other things that would change.</param>
/// <param name="Record">The record that a group would skip.</param>
/// <param name="Progress">The progress of a fan-out.</param>
/// <param name="BackupId">The backup that a restore would read.</param>
/// <param name="Removal">The queued messages that would be removed. The change takes its fields as parameters.</param>
public sealed record Preview(
    string[] Warnings,
    bool IsReady,
    Move[] Moves,
    DeadLetterRow[]? DeadLetters = null,
    long? TimeMs = null,
    Difference[]? Changes = null,
    RecordRow? Record = null,
    FanOutProgress? Progress = null,
    string? BackupId = null,
    Removal? Removal = null
)
{
    internal static Preview Of(ChangePlan plan) => Of(plan.Warnings) with { Changes = [.. plan.Changes] };

    internal static Preview OfChanges(params Difference[] changes) => new([], IsReady: changes.Length > 0, [], Changes: changes);

    internal static Preview Of(IReadOnlyList<PlanWarning> warnings, params IEnumerable<OffsetMove> moves) =>
        new(
            [.. warnings.Select(WarningText.Of)],
            !warnings.Any(warning => warning is PlanWarning.GroupRunning),
            [.. moves.Select(Move.Of)]
        );
}

/// <summary>The moves of a preview. A change takes these offsets, so records that have arrived since then are not affected.</summary>
public sealed record MovePlan(Move[] Moves)
{
    internal SortedDictionary<TopicPartition, long> Targets()
    {
        var targets = new SortedDictionary<TopicPartition, long>();
        foreach (var move in Moves)
        {
            if (move is not { To: >= 0 and var offset })
                throw Input.BadRequest("Each move requires a non-negative offset.");
            targets[new(move.Topic, move.Partition)] = offset;
        }

        return targets.Count > 0 ? targets : throw Input.BadRequest("There is nothing to move.");
    }

    internal Dictionary<TopicPartition, LeaderEpoch> LeaderEpochs()
    {
        var epochs = new Dictionary<TopicPartition, LeaderEpoch>();
        foreach (var move in Moves)
        {
            if (move.LeaderEpoch is { } epoch)
                epochs[new(move.Topic, move.Partition)] =
                    epoch >= 0 ? new(epoch) : throw Input.BadRequest("A leader epoch cannot be negative.");
        }

        return epochs;
    }
}

/// <summary>An offset before and after a change; null for none.</summary>
/// <param name="LeaderEpoch">Set if a trim includes uncommitted records. It identifies them, in case a new leader replaces them.</param>
public sealed record Move(string Topic, int Partition, long? From, long? To, int? LeaderEpoch = null)
{
    internal static Move Of(OffsetMove move) => new(move.Partition.Topic, move.Partition.Partition, move.From, move.To);
}
