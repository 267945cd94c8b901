using LogCluster.Core;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Tests.Quorum.Transcripts;

/// <summary>The text of messages in a transcript, without random values.</summary>
internal static class TranscriptText
{
    public static string Of(RaftMessage message) =>
        message switch
        {
            RaftVoteRequest request => $"{(request.IsPreVote ? "PreVote" : "Vote")} epoch {request.Epoch}, log ends {request.End}",
            RaftVoteResponse response =>
                $"{(response.IsPreVote ? "PreVote" : "Vote")} {(response.IsGranted ? "granted" : "refused")}{Rest(response)}",
            BeginEpochRequest request => $"BeginEpoch {request.Epoch}",
            BeginEpochResponse response => $"BeginEpoch response{Rest(response)}",
            EndEpochRequest request => $"EndEpoch {request.Epoch}, successors {string.Join(' ', request.Successors.Select(Of))}",
            EndEpochResponse response => $"EndEpoch response{Rest(response)}",
            RaftFetchRequest request => $"Fetch epoch {request.Epoch}, log ends {request.End}, committed {request.HighWatermark}",
            RaftFetchResponse response => $"Fetched{Content(response)}, committed {response.HighWatermark}{Rest(response)}",
            _ => message.GetType().Name,
        };

    public static string Of(VoterSet voters) => string.Join(' ', voters.Keys.Select(Of));

    private static string Of(ReplicaKey key) => key.DirectoryId.IsZero ? $"{key.Id}" : $"{key.Id}{(char)key.DirectoryId.Low}";

    private static string Content(RaftFetchResponse response) =>
        response.Diverging is { } diverging ? $": the logs diverge after {diverging}"
        : response.Snapshot is { } snapshot ? $": fetch the snapshot {snapshot}"
        : response.Batches.Count > 0 ? $" {response.Batches.Count} from {response.Batches[0].BaseOffset}"
        : " nothing";

    private static string Rest(RaftResponse response)
    {
        var leader = response.Leader == NodeId.None ? "" : $" led by {response.Leader}";
        return $", epoch {response.Epoch}{leader}{(response.Error == ErrorCode.None ? "" : $", {response.Error}")}";
    }
}
