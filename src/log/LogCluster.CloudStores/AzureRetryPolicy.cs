using System.Net;
using Azure.Core;
using Azure.Core.Pipeline;
using static LogCluster.CloudStores.CloudStore;

namespace LogCluster.CloudStores;

/// <summary>
/// Applies the retry rules of <see cref="CloudStore"/> to Azure requests. A throttled request is retried until the throttling timeout.
/// Other failures get few attempts, because retries also delay the report of a wrong endpoint. Thread-safe.
/// </summary>
internal sealed class AzureRetryPolicy()
    : RetryPolicy(int.MaxValue, DelayStrategy.CreateExponentialDelayStrategy(ThrottlingBackoff.First, ThrottlingBackoff.Max))
{
    /// <summary>Sets the timeout for silence. An upload has none, because the SDK's timeout includes the time to send the body.</summary>
    protected override ValueTask OnSendingRequestAsync(HttpMessage message)
    {
        var isTimed = message.Request.Method != RequestMethod.Put && message.ProcessingContext.RetryNumber < TimedAttempts;
        message.NetworkTimeout = isTimed ? FirstByteTimeout : Timeout.InfiniteTimeSpan;
        return default;
    }

    protected override async ValueTask<bool> ShouldRetryAsync(HttpMessage message, Exception? exception)
    {
        var isThrottled =
            exception is null
            && (HttpStatusCode)message.Response.Status is HttpStatusCode.ServiceUnavailable or HttpStatusCode.TooManyRequests;
        return isThrottled
            ? DateTimeOffset.UtcNow - message.ProcessingContext.StartTime < ThrottlingTimeout
            : message.ProcessingContext.RetryNumber < TimedAttempts && await base.ShouldRetryAsync(message, exception);
    }
}
