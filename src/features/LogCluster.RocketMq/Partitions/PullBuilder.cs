using LogCluster.Core.Wire;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Partitions;

/// <summary>
/// Filters and encodes the messages of one pull, within its limits. Invariant: every matching message between the requested offset and
/// the next offset is in the response, and no skipped message matches the filter of another member. Not thread-safe.
/// </summary>
internal sealed class PullBuilder(PullMessages pull, MessageCodec codec) : IDisposable
{
    private const int ScannedBytesMax = 1 << 20;
    private const int FilterStepsMax = 1_000_000;

    private readonly WireWriter _messages = new();

    /// <summary>Parsed for the first message, so that a waiting pull holds only the text.</summary>
    private MessageFilter? _filter;

    private List<MessageFilter>? _otherFilters;
    private long _otherSteps;

    public PulledMessages Response { get; } = new() { NextOffset = pull.Offset };

    public bool IsFull =>
        Response.Count >= pull.CountMax
        || Response.NeededBytes > 0
        || Response.WantedBy >= 0
        || Response.NextOffset >= pull.EndOffset
        || Response.ScannedBytes >= ScannedBytesMax
        || _filter?.Steps + _otherSteps >= FilterStepsMax;

    /// <summary>Adds the messages of a range. Returns false if the response is full before the last one.</summary>
    public bool TryAdd(DecodedRange range)
    {
        Invariant.Check(range.FromOffset <= Response.NextOffset);
        if (!range.Messages.TrueForAll(message => message.Offset < Response.NextOffset || TryAdd(message)))
        {
            Invariant.Check(IsFull);
            return false;
        }

        Response.NextOffset = Math.Max(Response.NextOffset, range.NextOffset);
        return true;
    }

    public PulledMessages Build()
    {
        Invariant.Check(Response.NextOffset - pull.Offset >= Response.Count && _messages.Position <= pull.BytesMax);
        Response.Messages = _messages.WrittenSpan.ToArray();
        return Response;
    }

    public void Dispose() => _messages.Dispose();

    private bool TryAdd(Message message)
    {
        Response.NextOffset = message.Offset;
        if (IsFull)
            return false;
        var size = codec.SizeOf(message);
        _filter ??= new(pull.FilterType, pull.Filter);
        var matches = _filter.Matches(message);
        if (_filter.IsExceeded)
        {
            // The message might match, so the pull ends before it. Only a pull that begins there fails.
            Response.ErrorCode = message.Offset == pull.Offset ? ErrorCode.PolicyViolation : ErrorCode.None;
            return false;
        }

        if (matches)
        {
            if (size > pull.BytesMax - _messages.Position)
            {
                Response.NeededBytes = size;
                return false;
            }

            codec.Write(_messages, message);
            Response.Count++;
        }
        else if (IsWantedByOthers(message))
            return false;

        Response.ScannedBytes += size;
        Response.NextOffset++;
        return true;
    }

    private bool IsWantedByOthers(Message message)
    {
        if (pull.OtherFilters.Count == 0)
            return false;
        _otherFilters ??= pull.OtherFilters.ConvertAll(other => new MessageFilter(other.Type, other.Expression));
        Response.WantedBy = _otherFilters.FindIndex(other => other.Matches(message) || other.IsExceeded);
        _otherSteps = _otherFilters.Sum(other => other.Steps);
        return Response.WantedBy >= 0;
    }
}
