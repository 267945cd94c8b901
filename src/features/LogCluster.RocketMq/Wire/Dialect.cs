namespace LogCluster.RocketMq.Wire;

/// <summary>
/// Describes how a client library reacts to errors, timeouts and PULL_OFFSET_MOVED, so that the node never sends a response that the
/// client mistakes for a success. The project README has the complete table. Immutable.
/// </summary>
internal sealed record Dialect
{
    /// <summary>The only response that the C++ client treats as a failed query, instead of a missing offset.</summary>
    private const string FailedOffset = "-2";

    /// <summary>The Java clients, and all unknown ones. Java 4 treats any error as a missing offset.</summary>
    private static readonly Dialect Java = new() { IgnoresErrorsOf = [RequestCode.QueryOffset] };

    private static readonly Dialect Go = new()
    {
        IgnoresErrorsOf =
        [
            RequestCode.SendBack,
            RequestCode.GetConsumerList,
            RequestCode.UpdateTopic,
            RequestCode.DeleteTopic,
            RequestCode.DeleteTopicRoute,
        ],
        ReplyTimeoutUnitMs = 1_000,
        HasManualPullConsumer = false,
    };

    /// <summary>rocketmq-client-cpp, which the Python client wraps.</summary>
    private static readonly Dialect Cpp = new() { IgnoresOffsetQueryFailures = true, RetainsCommitAfterMove = true };

    /// <summary>NewLife.RocketMQ.</summary>
    private static readonly Dialect DotNet = new()
    {
        IgnoresErrorsOf = [RequestCode.SendBack, RequestCode.ResetOffsets],
        OmitsFiltersFromHeartbeats = true,
    };

    /// <summary>Whether a push consumer starts at its default position after an offset query has failed or timed out.</summary>
    public bool IgnoresOffsetQueryFailures { get; private init; }

    /// <summary>Whether a consumer continues to commit its former position after PULL_OFFSET_MOVED.</summary>
    public bool RetainsCommitAfterMove { get; private init; }

    /// <summary>Whether heartbeats always subscribe to all messages, and only pulls contain the real filter.</summary>
    public bool OmitsFiltersFromHeartbeats { get; private init; }

    /// <summary>Whether the library has a pull consumer whose application selects the filter and the offset of each pull.</summary>
    public bool HasManualPullConsumer { get; private init; } = true;

    /// <summary>The unit of a request's reply timeout.</summary>
    public int ReplyTimeoutUnitMs { get; private init; } = 1;

    /// <summary>The requests for which the client recognizes a timeout as a failure, but not an error response.</summary>
    private RequestCode[] IgnoresErrorsOf { get; init; } = [];

    public static Dialect Of(string language) =>
        language switch
        {
            "GO" => Go,
            "CPP" => Cpp,
            "DOTNET" => DotNet,
            _ => Java,
        };

    /// <summary>Returns the response that the client recognizes as a failure; null if it recognizes only a timeout.</summary>
    public Command? FailureOf(RequestCode request, RemotingException error) =>
        RequiresTimeout(request) ? null
        : request == RequestCode.QueryOffset && IgnoresOffsetQueryFailures
            ? new(ResponseCode.Success) { ["offset"] = FailedOffset, Remark = error.Message }
        : new(error.Code) { Remark = error.Message };

    /// <summary>Returns whether a failed request gets no response.</summary>
    public bool RequiresTimeout(RequestCode request) => IgnoresErrorsOf.Contains(request);
}
