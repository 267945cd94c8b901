using LogCluster.Protocol;
using static LogCluster.Comparison.Scenarios.TransactionRequests;

namespace LogCluster.Comparison.Scenarios;

/// <summary>
/// InitProducerId, AddPartitionsToTxn, DescribeTransactions and ListTransactions: how a producer begins, and calls that fail.
/// </summary>
internal static class TransactionCalls
{
    /// <summary>The highest timeout that brokers accept by default.</summary>
    private const int TimeoutMsMax = 900_000;

    public static void Add(CallList calls)
    {
        calls.Add("the topic of the transactions below", 7, Requests.Create(Requests.NewTopic(Topic, 8)));
        calls.Add("its end", 11, EndOf(Topic, 7));
        BeforeTheTopic(calls);
        Coordinators(calls);
        Producers(calls);
        NextEpochs(calls);
        Partitions(calls);
        OfBrokers(calls);
    }

    /// <summary>No client has looked for a coordinator yet, so the topic of the transactions does not exist.</summary>
    private static void BeforeTheTopic(CallList calls)
    {
        calls.Add("before there is a coordinator", InitVersion, Init("early"));
        calls.Add("before there is a coordinator", AddVersion, peer => AddPartitions(peer, "early", (Topic, [0])));
        calls.Add("before there is a coordinator", EndVersion, peer => End(peer, "early", isCommit: true));
        calls.Add("before there is a coordinator", 4, peer => AddOffsets(peer, "early", "g"));
        calls.Add("before there is a coordinator", 0, Describe("early"));
        calls.Add("before there is a coordinator", 2, List());
    }

    private static void Coordinators(CallList calls)
    {
        calls.AddVersions("a producer's coordinator", 1, 3, (_, _) => new FindCoordinatorRequest { KeyType = 1, Key = "first" });
        // Repeated until all partitions of the coordinator are loaded.
        calls.Add("transactions before there are any", 2, List());
        calls.Add("transactions that do not exist", 0, Describe([.. Enumerable.Range(0, 200).Select(i => $"nobody's {i}")]));
        calls.AddVersions("coordinators of two producers", 4, 6, (_, _) =>
            new FindCoordinatorRequest { KeyType = 1, CoordinatorKeys = ["first", "second"] }
        );
        calls.Add("a coordinator of the empty transactional id", 3, new FindCoordinatorRequest { KeyType = 1, Key = "" });
        calls.Add("a coordinator of the empty transactional id", 6, new FindCoordinatorRequest { KeyType = 1, CoordinatorKeys = [""] });
    }

    private static void Producers(CallList calls)
    {
        for (short version = 0; version <= InitVersion; version++)
        {
            calls.Add("a new transactional id", version, Init($"version {version}"));
            calls.Add("the same transactional id", version, Init($"version {version}"));
        }

        foreach (var timeoutMs in new[] { 1, TimeoutMsMax, TimeoutMsMax + 1, 0, -1 })
            calls.Add($"a timeout of {timeoutMs} ms", InitVersion, Init("timeouts", timeoutMs));
        calls.Add("an empty transactional id and no timeout", InitVersion, Init("", 0));
        calls.Add(
            "a producer id without an epoch, and no timeout",
            InitVersion,
            new InitProducerIdRequest { TransactionalId = "timeouts", ProducerId = 5 }
        );
        calls.Add("after those timeouts", 0, Describe("timeouts"));
    }

    /// <summary>A producer that names its epoch continues with the next one (KIP-360).</summary>
    private static void NextEpochs(CallList calls)
    {
        const string Id = "again";
        calls.Add("an epoch of an id that has none", InitVersion, peer => InitAgain(peer, Id, epochsLater: 7), Known(Id));
        calls.Add("with its epoch", InitVersion, peer => InitAgain(peer, Id));
        calls.Add("with its epoch once more", InitVersion, peer => InitAgain(peer, Id), Known(Id));
        calls.Add("with an epoch too high", InitVersion, peer => InitAgain(peer, Id, epochsLater: 1));
        calls.Add("with an epoch too low", InitVersion, peer => InitAgain(peer, Id, epochsLater: -2));
        calls.Add("with another producer id", InitVersion, peer => InitAgain(peer, Id, producerId: 555_555));
        calls.Add("with another producer id, of old", 3, peer => InitAgain(peer, Id, producerId: 555_555));
        calls.Add("another producer", InitVersion, Init(Id));
        calls.Add("the first one, with its epoch", InitVersion, peer => InitAgain(peer, Id));
        calls.Add("the first one, with the epoch before", InitVersion, peer => InitAgain(peer, Id, epochsLater: -1));
        calls.Add("after all of them", 0, Describe(Id));
        DuringTransactions(calls);
    }

    private static void DuringTransactions(CallList calls)
    {
        foreach (var id in new[] { "impatient", "taken over", "interrupted" })
        {
            calls.AddProducer(id);
            calls.Add("its transaction", AddVersion, peer => AddPartitions(peer, id, (Topic, [0])));
        }

        calls.Add("another producer during a transaction, at once", InitVersion, Init("impatient"));
        calls.AddWithRetries("the other producer, a moment later", _ => Init("impatient"));
        calls.AddWithRetries("another producer during a transaction", _ => Init("taken over"));
        calls.AddEnd("taken over", "the transaction was aborted");
        calls.Add("a commit of the first producer", EndVersion, peer => End(peer, "taken over", isCommit: true));
        calls.Add("an abort of the first producer", EndVersion, peer => End(peer, "taken over", isCommit: false));
        calls.AddWithRetries("a producer during its own transaction", peer => InitAgain(peer, "interrupted"));
        calls.AddEnd("interrupted", "its transaction was aborted");
        calls.Add("with the same epoch again", InitVersion, peer => InitAgain(peer, "interrupted"));
    }

    private static void Partitions(CallList calls)
    {
        for (short version = 0; version <= AddVersion; version++)
        {
            var id = $"adds {version}";
            calls.AddProducer(id);
            calls.Add("partitions", version, peer => AddPartitions(peer, id, (Topic, [0, 1])));
            calls.Add("partitions, some again", version, peer => AddPartitions(peer, id, (Topic, [1, 2])));
            calls.Add("partitions that the transaction has", version, peer => AddPartitions(peer, id, (Topic, [0, 1])));
            calls.Add("an unknown transactional id", version, peer => AddPartitions(peer, "nobody's", (Topic, [0])));
            calls.Add("an empty transactional id", version, peer => AddPartitions(peer, "", (Topic, [0])));
            calls.Add("an old epoch", version, peer =>
                AddPartitions(peer, id, (Topic, [0])).With(request => request.V3AndBelowProducerEpoch--)
            );
            calls.Add("an epoch too high", version, peer =>
                AddPartitions(peer, id, (Topic, [0])).With(request => request.V3AndBelowProducerEpoch++)
            );
            calls.Add("another producer id", version, peer =>
                AddPartitions(peer, id, (Topic, [0])).With(request => request.V3AndBelowProducerId = 555_555)
            );
            calls.Add("a partition that does not exist", version, peer => AddPartitions(peer, id, (Topic, [3, 9])));
            calls.Add("a topic that does not exist", version, peer => AddPartitions(peer, id, (Topic, [3]), ("missing", [0])));
        }

        calls.Add("a topic of the coordinators", AddVersion, peer => AddPartitions(peer, "adds 3", ("__transaction_state", [0])));
        calls.Add("a partition twice", AddVersion, peer => AddPartitions(peer, "adds 3", (Topic, [3, 3])));
        calls.Add("a topic without partitions", AddVersion, peer => AddPartitions(peer, "adds 3", (Topic, [])));
        calls.Add("what was added", 0, Describe("adds 3"));
        calls.AddProducer("adds nothing");
        calls.Add("nothing", AddVersion, peer => AddPartitions(peer, "adds nothing"));
        calls.Add("after nothing was added", 0, Describe("adds nothing"));
    }

    /// <summary>Versions that only brokers send: for several transactions, or only to verify them.</summary>
    private static void OfBrokers(CallList calls)
    {
        calls.AddProducer("brokers'");
        calls.AddVersions("to verify", 4, 5, (_, peer) =>
            All(Part(peer, "brokers'", verifyOnly: true, (Topic, [0])), Part(peer, "nobody's", verifyOnly: true, (Topic, [0])))
        );
        calls.AddVersions("to add", 4, 5, (version, peer) =>
            All(Part(peer, "brokers'", verifyOnly: false, (Topic, [version])), Part(peer, "nobody's", verifyOnly: false, (Topic, [0])))
        );
        calls.AddVersions("to verify those and others", 4, 5, (_, peer) =>
            All(Part(peer, "brokers'", verifyOnly: true, (Topic, [0, 4, 5])))
        );
        calls.AddVersions("to verify a partition that does not exist", 4, 5, (_, peer) =>
            All(Part(peer, "brokers'", verifyOnly: true, (Topic, [4, 9])))
        );
        calls.AddVersions("an empty transactional id", 4, 5, (_, peer) =>
            All(Part(peer, "", verifyOnly: true, (Topic, [0])), Part(peer, "", verifyOnly: false, (Topic, [0])))
        );
        calls.AddVersions("no transaction", 4, 5, (_, _) => All());
        calls.Add("what brokers added", 0, Describe("brokers'"));
    }

    private static AddPartitionsToTxnRequest All(params AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction[] transactions) =>
        new() { Transactions = [.. transactions] };
}
