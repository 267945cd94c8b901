using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.Node.Coordination;

/// <summary>
/// An internal topic that stores coordinator state. It is created when the first client looks for its coordinator. Thread-safe.
/// </summary>
/// <param name="reportMissing">Receives the reason when the topic cannot be created, once for each reason: clients retry.</param>
public sealed class CoordinatorTopic(
    SystemTopic kind,
    MetadataCache metadata,
    TopicCreator creator,
    NodeConfig config,
    Action<string> reportMissing
)
{
    private volatile string? _reported;

    /// <summary>Returns the topic, and creates it if it is missing. Null if it cannot be created now; the client will retry.</summary>
    public async Task<TopicImage?> FindOrCreateAsync()
    {
        if (metadata.Current.FindTopic(kind.Name) is { } found)
            return found;
        try
        {
            var response = await creator.CreateAsync(new() { Topics = [TopicCreator.WithDefaults(kind.Name)] });
            if (response.Topics is [{ ErrorCode: ErrorCode.None or ErrorCode.TopicAlreadyExists }])
                await metadata.WaitUntilAsync(image => image.FindTopic(kind.Name) is not null);
            else if (response.Topics is [var refused])
                Report(refused);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return null;
        }

        // Another node may have created it first.
        return metadata.Current.FindTopic(kind.Name);
    }

    private void Report(CreateTopicsResponse.CreatableTopicResult refused)
    {
        var (factor, registered) = (
            ReplicationDefaults.FactorOf(metadata.Current, config, kind.ReplicationKey),
            metadata.Current.Brokers.Count
        );
        var reason =
            refused.ErrorCode == ErrorCode.InvalidReplicationFactor && registered < factor
                ? $"{kind.ReplicationKey} is {factor}, but the number of registered brokers is {registered}"
                : refused.ErrorMessage ?? refused.ErrorCode.ToString();
        if (reason == _reported)
            return;
        _reported = reason;
        reportMissing(reason);
    }
}
