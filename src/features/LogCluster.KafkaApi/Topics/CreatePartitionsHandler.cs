using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Topics;

/// <summary>
/// Handles CreatePartitions 0-3 (KIP-195): adds partitions to topics. A broker on the active controller's node responds once its metadata
/// contains the new partitions.
/// </summary>
public sealed class CreatePartitionsHandler(ControllerClient controller, MetadataCache metadata)
    : ApiHandler<CreatePartitionsRequest, CreatePartitionsResponse>
{
    protected override Admission Authorize(CreatePartitionsRequest request, RequestContext context) =>
        Split(
            request.Topics,
            topic => context.Access.Check(AclOperation.Alter, Resource.Topic(topic.Name)),
            (response, topic, fault) => response.Results.Add(new() { Name = topic.Name, ErrorCode = fault.Code })
        );

    protected override IEnumerable<string> ChangesOf(CreatePartitionsRequest request, CreatePartitionsResponse response) =>
        from topic in response.Results
        where topic.ErrorCode == ErrorCode.None && !request.ValidateOnly
        select $"added partitions to topic/{topic.Name}";

    protected override async ValueTask<CreatePartitionsResponse?> HandleAsync(CreatePartitionsRequest request, RequestContext context)
    {
        // A Kafka controller does not protect system topics.
        List<CreatePartitionsResponse.CreatePartitionsTopicResult> refused =
        [
            .. from topic in request.Topics let fault = FaultOf(topic.Name) where fault is not null select Refuse(topic.Name, fault),
        ];
        request.Topics.RemoveAll(topic => FaultOf(topic.Name) is not null);
        var response = await SendAsync(request, context);
        response.Results.AddRange(refused);
        return response;
    }

    private Fault? FaultOf(string topic) => SystemTopic.Find(topic, metadata.Current)?.RepartitionFault;

    private static CreatePartitionsResponse.CreatePartitionsTopicResult Refuse(string topic, Fault fault) =>
        new()
        {
            Name = topic,
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
        };

    private async Task<CreatePartitionsResponse> SendAsync(CreatePartitionsRequest request, RequestContext context)
    {
        try
        {
            return await controller.CreatePartitionsAsync(request, context.Call);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            var fault = ControllerFaults.Of(e);
            return new() { Results = request.Topics.ConvertAll(topic => Refuse(topic.Name, fault)) };
        }
    }
}
