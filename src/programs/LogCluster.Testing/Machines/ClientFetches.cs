using System.Buffers.Binary;
using System.Diagnostics;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.Testing.Machines;

/// <summary>
/// Tracks the partitions that a client connection fetches, for the connection's lifetime. Only a fetch proves that a consumer has chosen
/// its start offset, which no API reports. Thread-safe.
/// </summary>
internal sealed class ClientFetches
{
    private readonly Lock _sync = new();

    /// <summary>The partitions of the latest fetch. Topics are identified by name or id, depending on the request version.</summary>
    private readonly HashSet<(string Topic, Uuid TopicId, int Partition)> _partitions = [];
    private string _clientId = "";
    private long _timestamp;

    /// <summary>Records the partitions of a valid fetch request, and ignores all other frames.</summary>
    public void Note(ReadOnlyMemory<byte> frame)
    {
        if (!BinaryPrimitives.TryReadInt16BigEndian(frame.Span, out var key) || key != (short)ApiKey.Fetch)
            return;
        var reader = new WireReader(frame);
        var header = RequestHeader.Read(ref reader);
        var request = FetchRequest.Read(ref reader, header.RequestApiVersion);
        if (reader.Failed)
            return;
        lock (_sync)
        {
            (_clientId, _timestamp) = (header.ClientId ?? "", Stopwatch.GetTimestamp());
            // Within a session, a request names only the changes (KIP-227).
            if (request.SessionEpoch <= 0)
                _partitions.Clear();
            foreach (var topic in request.Topics)
                _partitions.UnionWith(topic.Partitions.Select(partition => (topic.Topic, topic.TopicId, partition.Partition)));
            foreach (var topic in request.ForgottenTopicsData)
                _partitions.ExceptWith(topic.Partitions.Select(partition => (topic.Topic, topic.TopicId, partition)));
        }
    }

    /// <summary>Returns whether the client has fetched a partition since the given time.</summary>
    /// <param name="since">A timestamp of <see cref="Stopwatch"/>.</param>
    public bool HasFetched(string clientId, TopicPartition id, Uuid topicId, long since)
    {
        lock (_sync)
        {
            return _timestamp > since
                && _clientId == clientId
                && (_partitions.Contains((id.Topic, default, id.Partition)) || _partitions.Contains(("", topicId, id.Partition)));
        }
    }
}
