using LogCluster.Protocol;
using static LogCluster.Comparison.Scenarios.TransactionRequests;

namespace LogCluster.Comparison.Scenarios;

/// <summary>AddOffsetsToTxn and TxnOffsetCommit: offsets of groups in transactions.</summary>
internal static class TransactionOffsetCalls
{
    private const short CommitVersion = 5;

    /// <summary>The last version of clients that add the group by a request.</summary>
    private const short OldCommitVersion = 4;

    public static void Add(CallList calls)
    {
        EachVersion(calls);
        Refused(calls);
        Members(calls);
        Removals(calls);
    }

    private static void EachVersion(CallList calls)
    {
        for (short version = 0; version <= CommitVersion; version++)
        {
            foreach (var isCommit in new[] { true, false })
            {
                var (id, group, end) = (
                    $"offsets {version} {isCommit}",
                    $"transacted {version} {isCommit}",
                    version < CommitVersion ? OldEndVersion : EndVersion
                );
                calls.AddProducer(id);
                calls.Add("offsets of a group that was not added", version, peer => Commit(peer, id, group, (Topic, 0, 5)));
                calls.Add("the group", Math.Min(version, OldCommitVersion), peer => AddOffsets(peer, id, group));
                calls.Add("offsets", version, peer =>
                    Commit(peer, id, group, (Topic, 0, 10), (Topic, 1, 11), (Topic, 99, 1), ("missing", 0, 1))
                );
                calls.Add("offsets before the end", GroupRequests.FetchVersion, GroupRequests.Fetch((group, Topic, [0, 1])));
                calls.Add("stable offsets before the end", GroupRequests.FetchVersion, _ =>
                    GroupRequests.Fetch((group, Topic, [0, 1, 2])).With(request => request.RequireStable = true)
                );
                calls.Add("the group before the end", 6, GroupRequests.Describe(group));
                calls.Add("an offset outside of the transaction", GroupRequests.CommitVersion, GroupRequests.Commit(group, (Topic, 1, 20)));
                calls.Add("the end", end, peer => End(peer, id, isCommit));
                calls.AddEnd(id);
                calls.Add("offsets after the end", GroupRequests.FetchVersion, _ =>
                    GroupRequests.Fetch((group, Topic, [0, 1])).With(request => request.RequireStable = true)
                );
                calls.Add("an offset that comes too late", version, peer => Commit(peer, id, group, (Topic, 0, 30)));
                calls.Add("the group after the end", 6, GroupRequests.Describe(group));
            }
        }
    }

    private static void Refused(CallList calls)
    {
        const string Id = "careless with offsets";
        calls.AddProducer(Id);
        for (short version = 1; version <= 2; version++)
        {
            calls.Add("an unknown transactional id", version, peer => AddOffsets(peer, "nobody's", "g"));
            calls.Add("an empty transactional id", version, peer => AddOffsets(peer, "", "g"));
            calls.Add("an empty group", version, peer => AddOffsets(peer, Id, ""));
            calls.Add("an epoch too high", version, peer => AddOffsets(peer, Id, "g").With(request => request.ProducerEpoch++));
            calls.Add("another producer id", version, peer => AddOffsets(peer, Id, "g").With(request => request.ProducerId = 555_555));
        }

        calls.Add("after those", 0, Describe(Id));
        foreach (var version in new[] { OldCommitVersion, CommitVersion })
        {
            calls.Add("an unknown transactional id", version, peer => Commit(peer, "nobody's", "g", (Topic, 0, 1)));
            calls.Add("an empty transactional id", version, peer => Commit(peer, "", "g", (Topic, 0, 1)));
            calls.Add("an empty group", version, peer => Commit(peer, Id, "", (Topic, 0, 1)));
            calls.Add("an epoch too high", version, peer => Commit(peer, Id, "g", (Topic, 0, 1)).With(request => request.ProducerEpoch++));
            calls.Add("an epoch too low", version, peer => Commit(peer, Id, "g", (Topic, 0, 1)).With(request => request.ProducerEpoch--));
            calls.Add("another producer id", version, peer =>
                Commit(peer, Id, "g", (Topic, 0, 1)).With(request => request.ProducerId = 555_555)
            );
            calls.Add("no offsets", version, peer => Commit(peer, Id, "g"));
            calls.Add("only a topic that does not exist", version, peer => Commit(peer, Id, "g", ("missing", 0, 1)));
            calls.Add("metadata too long", version, peer =>
                Commit(peer, Id, "g", (Topic, 0, 1), (Topic, 1, 1))
                    .With(request => request.Topics[0].Partitions[0].CommittedMetadata = new string('m', 5_000))
            );
            calls.Add("no metadata", version, peer =>
                Commit(peer, Id, "g", (Topic, 2, 1)).With(request => request.Topics[0].Partitions[0].CommittedMetadata = null)
            );
            calls.Add("a negative offset", version, peer => Commit(peer, Id, "g", (Topic, 3, -1)));
        }

        calls.Add("the end", EndVersion, peer => End(peer, Id, isCommit: true));
        calls.AddEnd(Id);
        calls.Add("what is left of them", GroupRequests.FetchVersion, _ =>
            GroupRequests.Fetch(("g", Topic, [0, 1, 2, 3])).With(request => request.RequireStable = true)
        );
    }

    private static void Members(CallList calls)
    {
        const string Id = "of members";
        const string Group = "transacted members";
        calls.AddProducer(Id);
        calls.Add("a generation of a group that does not exist", CommitVersion, peer =>
            Commit(peer, Id, Group, (Topic, 0, 1)).With(request => (request.MemberId, request.GenerationIdOrMemberEpoch) = ("m", 1))
        );
        calls.Add("a member without a generation of a group that does not exist", CommitVersion, peer =>
            Commit(peer, Id, "another group", (Topic, 0, 1)).With(request => request.MemberId = "m")
        );
        calls.Add("a member comes", 3, _ => GroupRequests.Join(Group, "", topic: Topic), GroupRequests.Named(Id));
        calls.Add("of a member that waits for its assignment", CommitVersion, peer => OfMember(peer, 1, null));
        calls.Add("and assigns", GroupRequests.SyncVersion, peer =>
            GroupRequests.Sync(Group, 1, peer.Member(Id), assigned: peer.Member(Id))
        );
        calls.Add("of a member", CommitVersion, peer => OfMember(peer, 1, null));
        calls.Add("of another generation", CommitVersion, peer => OfMember(peer, 7, null));
        calls.Add("of a member without a generation", CommitVersion, peer => OfMember(peer, -1, null));
        calls.Add("of an instance that is none", CommitVersion, peer => OfMember(peer, 1, "instance"));
        calls.Add("of an unknown member", CommitVersion, peer =>
            Commit(peer, Id, Group, (Topic, 0, 2)).With(request => (request.MemberId, request.GenerationIdOrMemberEpoch) = ("somebody", 1))
        );
        calls.Add("of a generation without a member", CommitVersion, peer =>
            Commit(peer, Id, Group, (Topic, 0, 2)).With(request => request.GenerationIdOrMemberEpoch = 1)
        );
        calls.Add("from outside of the group", CommitVersion, peer => Commit(peer, Id, Group, (Topic, 1, 3)));
        calls.Add("from outside of the group, of old", 2, peer => Commit(peer, Id, Group, (Topic, 1, 4)));
        calls.Add("the member goes", GroupRequests.LeaveVersion, peer => GroupRequests.Leave(Group, (peer.Member(Id), null)));
        calls.Add("of a member that is gone", CommitVersion, peer => OfMember(peer, 1, null));
        calls.Add("of a member that is gone, without a generation", CommitVersion, peer => OfMember(peer, -1, null));

        TxnOffsetCommitRequest OfMember(Brokers.Peer peer, int generation, string? instance) =>
            Commit(peer, Id, Group, (Topic, 0, 2))
                .With(request =>
                    (request.MemberId, request.GenerationIdOrMemberEpoch, request.GroupInstanceId) = (peer.Member(Id), generation, instance)
                );
    }

    /// <summary>Groups and offsets that are deleted before their transaction ends.</summary>
    private static void Removals(CallList calls)
    {
        const string Id = "of deleted groups";
        calls.AddProducer(Id);
        calls.Add("offsets of a group that will be deleted", CommitVersion, peer => Commit(peer, Id, "deleted early", (Topic, 0, 1)));
        calls.Add("offsets that will be deleted", CommitVersion, peer => Commit(peer, Id, "loses offsets", (Topic, 0, 1), (Topic, 1, 2)));
        calls.Add("a group before its transaction ends", 2, new DeleteGroupsRequest { GroupsNames = ["deleted early"] });
        calls.Add(
            "an offset before its transaction ends",
            0,
            new OffsetDeleteRequest
            {
                GroupId = "loses offsets",
                Topics = [new() { Name = Topic, Partitions = [new() { PartitionIndex = 0 }] }],
            }
        );
        calls.Add("the end", EndVersion, peer => End(peer, Id, isCommit: true));
        calls.AddEnd(Id);
        calls.Add("what is left", GroupRequests.FetchVersion, _ =>
            GroupRequests.Fetch(("deleted early", null, []), ("loses offsets", null, [])).With(request => request.RequireStable = true)
        );
        calls.Add("the groups that are left", 6, GroupRequests.Describe("deleted early", "loses offsets"));
    }
}
