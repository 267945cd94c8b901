using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Queues;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>The dead letters that a queue still contains, although a redrive has sent them back.</summary>
internal sealed class RedrivenLetters(AdminClient admin, QueueInfo queue)
{
    /// <summary>Whether they can be removed, which is impossible while the queue has consumers.</summary>
    public bool AreRemovable => queue.Figures is { Consumers: 0, Ready: > 0 };

    /// <summary>Returns the offsets of all of them. It reads only the part of the queue that a redrive has reached.</summary>
    public async Task<HashSet<(TopicPartition Partition, long Offset)>> FindAsync(CancellationToken cancellation)
    {
        var found = new HashSet<(TopicPartition, long)>();
        foreach (var query in await QueriesAsync())
        {
            await foreach (var (letter, _) in new DeadLetterClient(admin).ReadAsync(query, cancellation).Where(one => one.IsRedriven))
                found.Add((letter.Record.Partition, letter.Record.Offset));
        }

        return found;
    }

    /// <summary>Discards those that precede the first message that was not redriven.</summary>
    public async Task RemoveAsync(CancellationToken cancellation)
    {
        var ends = new Dictionary<TopicPartition, long>();
        foreach (var query in await QueriesAsync())
        {
            await foreach (var (letter, _) in new DeadLetterClient(admin).ReadAsync(query, cancellation).TakeWhile(one => one.IsRedriven))
                ends[letter.Record.Partition] = letter.Record.Offset + 1;
        }

        await admin.Commits.EndBelowAsync(queue.RequireGroup(), ends);
    }

    private async Task<List<DeadLetterQuery>> QueriesAsync()
    {
        var (group, queries) = (queue.RequireGroup(), new List<DeadLetterQuery>());
        foreach (var topic in (await admin.Commits.FetchAsync(group)).GroupBy(start => start.Key.Topic, StringComparer.Ordinal))
        {
            var ledger = await RedriveLedger.ReadForDisplayAsync(admin, topic.Key);
            foreach (var (id, start) in topic.Where(start => ledger.EndOffsetOf(start.Key) > start.Value.Offset))
                queries.Add(
                    new(id.Topic, new(), id.Partition, new OffsetPosition.At(start.Offset), new OffsetPosition.At(ledger.EndOffsetOf(id)))
                    {
                        Queue = group,
                    }
                );
        }

        return queries;
    }
}
