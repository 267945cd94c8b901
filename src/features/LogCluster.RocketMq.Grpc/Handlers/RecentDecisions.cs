using LogCluster.RocketMq.Grpc.Runtime;

namespace LogCluster.RocketMq.Grpc.Handlers;

/// <summary>
/// Detects a commit after a rollback, and the reverse, which an exchange ignores. That happens when a check-back overtakes a slow local
/// transaction. The leader of the exchange caches the first decision about each token. Tokens are random, so a token's remainder is its
/// slot, and a newer token evicts an older one. Thread-safe.
/// </summary>
internal sealed class RecentDecisions(GrpcContext grpc)
{
    private const int SlotCount = 128 << 10;

    private readonly Lock _lock = new();

    /// <summary>Each slot is 0, the token of a commit, or the negated token of a rollback.</summary>
    private long[]? _slots;

    public void Register() => grpc.Links.Handle<TransactionDecision, TransactionDecision>(call => Task.FromResult(FirstOf(call)));

    /// <summary>Reports a stored decision. Returns whether the opposite decision is known to precede it.</summary>
    public static async Task<bool> IsOverruledAsync(GrpcContext grpc, TopicImage exchange, long token, bool isCommit)
    {
        var decision = new TransactionDecision { Token = token, IsCommit = isCommit };
        var first = await grpc.Links.CallAsync<TransactionDecision>(grpc.Node.Cluster.LeaderOf(exchange, 0), decision);
        return first?.IsCommit == !isCommit;
    }

    private TransactionDecision FirstOf(TransactionDecision call)
    {
        lock (_lock)
        {
            _slots ??= new long[SlotCount];
            ref var slot = ref _slots[call.Token & (SlotCount - 1)];
            if (slot != call.Token && -slot != call.Token)
                slot = call.IsCommit ? call.Token : -call.Token;
            return new() { Token = call.Token, IsCommit = slot > 0 };
        }
    }
}
