using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol.GroupRecords;
using LogCluster.Records;
using static LogCluster.Coordinators.Tests.Replies;

namespace LogCluster.Coordinators.Tests.Groups;

/// <summary>Records in <c>__consumer_offsets</c> that no coordinator of this release writes.</summary>
public sealed class UnreadableRecordsTests
{
    private readonly GroupFixture _groups = new() { MayFail = true };

    private static byte[] Key(IGroupRecordKey key)
    {
        using var writer = new WireWriter();
        GroupRecordFrame.WriteKey(writer, key);
        return writer.WrittenSpan.ToArray();
    }

    private static byte[] Value(GroupMetadataValue value)
    {
        using var writer = new WireWriter();
        GroupRecordFrame.WriteValue(writer, value, version: 3);
        return writer.WrittenSpan.ToArray();
    }

    private void Append(byte[]? key, byte[]? value)
    {
        using var batch = new RecordBatchBuilder { BaseOffset = _groups.Log.LogEndOffset };
        batch.Append(0, key, value);
        _groups.Log.TryAppend(batch.Build());
    }

    [Fact]
    public void Unreadable_records_are_reported_and_skipped()
    {
        var member = _groups.JoinAlone();
        Assert.Equal(ErrorCode.None, _groups.Commit(5, member));
        var first = _groups.Log.LogEndOffset;
        var twin = new GroupMetadataValue.MemberMetadata
        {
            MemberId = "m",
            ClientId = "c",
            ClientHost = "/h",
        };
        Append(null, [1]);
        Append([], [1]);
        Append([0, 99, 1, 2], [1]);
        Append(Key(new GroupMetadataKey { Group = "g1" }), [0, 77]);
        Append(Key(new GroupMetadataKey { Group = "g1" }), [0, 3, 1]);
        Append(
            Key(new GroupMetadataKey { Group = "g1" }),
            Value(
                new()
                {
                    ProtocolType = "consumer",
                    Protocol = "range",
                    Members = [twin, twin],
                }
            )
        );
        Append(
            Key(new GroupMetadataKey { Group = "g1" }),
            Value(
                new()
                {
                    ProtocolType = "consumer",
                    Protocol = null,
                    Members = [twin],
                }
            )
        );
        Append([0, 2, 0, 9, 1], null);
        _groups.FailOver();
        Assert.Equal(
            Enumerable.Range((int)first, 8).Select(offset => $"The record at offset {offset} cannot be read"),
            _groups.Failures.Select(failure => failure.Message[..failure.Message.IndexOf(" and was", StringComparison.Ordinal)])
        );
        Assert.Equal(5, _groups.Committed());
        Assert.Equal(ErrorCode.None, _groups.Heartbeat(member));
        Assert.Equal(["g Stable"], _groups.List());
        Assert.Equal(ErrorCode.None, _groups.Commit(6, member));
    }

    [Fact]
    public void The_longest_client_id_gives_a_valid_member_id()
    {
        foreach (var clientId in new[] { new string('c', 32_767), new string('€', 10_922) })
        {
            var named = Result(_groups.BeginJoin(GroupFixture.JoinRequest(), clientId: clientId));
            Assert.Equal(ErrorCode.MemberIdRequired, named.ErrorCode);
            Assert.InRange(named.MemberId.Length, 100, 1_100);
            Assert.Equal(ErrorCode.None, Result(_groups.BeginJoin(GroupFixture.JoinRequest(named.MemberId), clientId: clientId)).ErrorCode);
            _groups.Pass(GroupFixture.RebalanceMs * 20);
        }

        Assert.Empty(_groups.Failures);
    }
}
