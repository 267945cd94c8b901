using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Topics;

/// <summary>
/// Handles CreatePartitions 0-3 (KIP-195): adds partitions to topics. A broker on the active controller's node responds once its metadata
/// contains the new partitions.
/// </summary>
public sealed class CreatePartitionsHandler(TopicService topics) : ApiHandler<CreatePartitionsRequest, CreatePartitionsResponse>
{
    protected override Admission Authorize(CreatePartitionsRequest request, RequestContext context) => CheckedByHandler;

    protected override async ValueTask<CreatePartitionsResponse?> HandleAsync(CreatePartitionsRequest request, RequestContext context) =>
        await topics.AddPartitionsAsync(context.Sender, request, context.Version);
}
