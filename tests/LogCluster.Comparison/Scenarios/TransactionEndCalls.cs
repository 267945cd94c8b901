using static LogCluster.Comparison.Scenarios.TransactionRequests;

namespace LogCluster.Comparison.Scenarios;

/// <summary>
/// EndTxn of both protocols: in every state that lasts, for each outcome, with the current epoch and with the one before.
/// </summary>
internal static class TransactionEndCalls
{
    /// <summary>Long enough that the record of a transaction arrives before its abort, also on a busy machine.</summary>
    private const int ShortTimeoutMs = 2_000;

    private static readonly string[] States = ["Empty", "Ongoing", "CompleteCommit", "CompleteAbort"];

    public static void Add(CallList calls)
    {
        EachVersion(calls);
        foreach (var version in new[] { OldEndVersion, EndVersion })
        {
            foreach (var state in States)
            {
                foreach (var isCommit in new[] { true, false })
                    Ends(calls, version, state, isCommit);
            }
        }

        Refused(calls);
        Timeouts(calls);
        LastEpochs(calls);
    }

    private static void EachVersion(CallList calls)
    {
        for (short version = 0; version <= EndVersion; version++)
        {
            var id = $"ends {version}";
            calls.AddProducer(id);
            for (var round = 0; round < 2; round++)
            {
                Begin(calls, version, id, round);
                var isCommit = round == 0;
                calls.Add(isCommit ? "a commit" : "an abort", version, peer => End(peer, id, isCommit), Ended(id));
                calls.AddEnd(id, "a transaction that ended");
            }
        }
    }

    private static void Begin(CallList calls, short version, string id, int round = 0, int partition = 0)
    {
        if (version < EndVersion)
            calls.Add("its partition", AddVersion, peer => AddPartitions(peer, id, (Topic, [partition])));
        calls.Add("its record", version < EndVersion ? OldProduceVersion : ProduceVersion, peer =>
            Produce(peer, id, Topic, partition, version < EndVersion ? round : 0)
        );
    }

    /// <summary>Each request needs a transactional id of its own, because it changes the state.</summary>
    private static void Ends(CallList calls, short version, string state, bool isCommit)
    {
        var outcome = isCommit ? "commit" : "abort";
        foreach (var (which, epochsLater) in new[] { ("current epoch", 0), ("epoch before", -1), ("next epoch", 1) })
        {
            var id = $"{state} {version} {outcome} {which}";
            calls.Add("a producer for the next call", InitVersion, Init(id));
            calls.AddProducer(id);
            if (state != "Empty")
                Begin(calls, version, id);
            if (state.StartsWith("Complete", StringComparison.Ordinal))
            {
                calls.Add($"to {state}", version, peer => End(peer, id, isCommit: state == "CompleteCommit"), Ended(id));
                calls.AddEnd(id, $"in {state}");
            }

            calls.Add($"{outcome} in {state}, {which}", version, peer => End(peer, id, isCommit, epochsLater));
            calls.AddEnd(id, $"after a {outcome} in {state}, {which}");
        }
    }

    private static void Refused(CallList calls)
    {
        calls.AddProducer("refused");
        Begin(calls, EndVersion, "refused");
        foreach (var version in new short[] { 1, OldEndVersion, EndVersion })
        {
            calls.Add("an unknown transactional id", version, peer => End(peer, "nobody's", isCommit: true));
            calls.Add("an empty transactional id", version, peer => End(peer, "", isCommit: true));
            calls.Add("another producer id", version, peer =>
                End(peer, "refused", isCommit: true).With(request => request.ProducerId = 555_555)
            );
            calls.Add("an epoch far too high", version, peer => End(peer, "refused", isCommit: true, epochsLater: 5));
            calls.Add("a negative epoch", version, peer =>
                End(peer, "refused", isCommit: true).With(request => request.ProducerEpoch = -1)
            );
        }

        calls.Add("a transaction that is still open", 0, Describe("refused"));
    }

    /// <summary>
    /// Transactions that their coordinator aborts. The brokers look for them ten times a second. Each has its own partition, because the
    /// markers come at any time.
    /// </summary>
    private static void Timeouts(CallList calls)
    {
        var partition = 1;
        foreach (var version in new[] { OldEndVersion, EndVersion })
        {
            foreach (var next in new[] { "commit", "abort", "init" })
            {
                var id = $"late {next} {version}";
                calls.AddProducer(id, timeoutMs: ShortTimeoutMs);
                Begin(calls, version, id, partition: partition++);
            }
        }

        foreach (var version in new[] { OldEndVersion, EndVersion })
        {
            calls.Add("a transaction that takes too long", 0, _ => Later(Describe($"late commit {version}")));
            calls.Add("a record after the timeout", ProduceVersion, peer => Produce(peer, $"late commit {version}", Topic, 7, sequence: 1));
            calls.Add("a commit after the timeout", version, peer => End(peer, $"late commit {version}", isCommit: true));
            calls.Add("an abort after the timeout", version, peer => End(peer, $"late abort {version}", isCommit: false));
            calls.Add("the next epoch after the timeout", InitVersion, peer => InitAgain(peer, $"late init {version}"));
            calls.Add("after those", 0, Describe($"late commit {version}", $"late abort {version}", $"late init {version}"));
        }
    }

    /// <summary>After the last epoch a producer gets another id (KIP-360, KIP-890).</summary>
    private static void LastEpochs(CallList calls)
    {
        const string Id = "worn out";
        const string Renewed = "renewed";
        calls.AddLastEpoch(Id);
        calls.Add("its record", ProduceVersion, peer => Produce(peer, Id, Topic, 0));
        calls.Add("a commit in the last epoch", EndVersion, peer => End(peer, Id, isCommit: true), Ended(Renewed));
        calls.AddEnd(Id);
        calls.Add("the same commit again", EndVersion, peer => End(peer, Id, isCommit: true));
        calls.Add("a record of the new id", ProduceVersion, peer =>
            Produce(peer, Renewed, Topic, 0).With(request => request.TransactionalId = Id)
        );
        calls.Add("an abort of the new id", EndVersion, peer =>
            End(peer, Renewed, isCommit: false).With(request => request.TransactionalId = Id)
        );
        calls.AddEnd(Id);
    }

    private static T Later<T>(T request)
    {
        RealTime.Pass(ShortTimeoutMs + 400);
        return request;
    }
}
