using LogCluster.Admin.Positions;

namespace LogCluster.WebConsole.Api;

/// <summary>The moves of a preview. A change takes these offsets, so records that have arrived since then are not affected.</summary>
public sealed record MovePlan(Move[] Moves)
{
    internal SortedDictionary<TopicPartition, long> Targets()
    {
        var targets = new SortedDictionary<TopicPartition, long>();
        foreach (var move in Moves)
        {
            if (move is not { To: >= 0 and var offset })
                throw Input.BadRequest("Each move needs an offset, from 0 on.");
            targets[new(move.Topic, move.Partition)] = offset;
        }

        return targets.Count > 0 ? targets : throw Input.BadRequest("There is nothing to move.");
    }
}

/// <summary>An offset before and after a change; null for none.</summary>
public sealed record Move(string Topic, int Partition, long? From, long? To)
{
    internal static Move Of(OffsetMove move) => new(move.Partition.Topic, move.Partition.Partition, move.From, move.To);
}
